package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/paxos"
)

// setupOptions holds the flags of 'phxsql setup'.
type setupOptions struct {
	join       joinOptions // config is always set; the other fields apply when joining an existing cluster
	user       string
	members    string
	id         uint64
	secretFile string
	engine     string
	series     string
	tarball    string
	bufferPool string
	dataDir    string
	noStart    bool
}

func setupCommand(io stdio) *cobra.Command {
	o := setupOptions{join: joinOptions{prepare: true}}
	cmd := &cobra.Command{
		Use:   "setup --members HOST,HOST,HOST | --seed HOST:PORT --token-file FILE --id N",
		Short: "Set up this machine as a node: configuration, secret, MySQL and service",
		Long: `Set up this machine as a node. Run as root, the command finds or downloads a MySQL that the
service user can run, writes the configuration, checks the machine and starts the service.
Existing files are kept and a member is not restarted, so the command is safe to repeat. On a
terminal, it prompts for missing values.

For a new cluster, give the same member list on every machine; each machine finds itself in the
list. The first member generates the cluster secret, which the others need. 'phxsql init' then
creates the cluster. To join an existing cluster, give the address of a member and a join token.`,
		Example: `  phxsql setup --members db1,db2,db3                                      # on db1
  ssh db1 sudo cat /etc/phxsql/cluster.secret |
      phxsql setup --members db1,db2,db3 --secret-file -                  # on db2 and db3
  phxsql setup --seed db1:3309 --token-file token.txt --id 4              # joins a cluster`,
		Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			o.join.roleSet = cmd.Flags().Changed("role")
			return o.run(cmd.Context(), io)
		},
	}
	f := cmd.Flags()
	f.StringVar(&o.members, "members", "", "all members of a new cluster, in the same order on every machine: HOST or ID=HOST:PORT")
	f.StringSliceVar(&o.join.seeds, "seed", nil, "admin address (host:port) of a member of an existing cluster")
	f.StringVar(&o.join.tokenFile, "token-file", "", "file with a join token; - is standard input")
	f.StringVar(&o.join.role, "role", "voter", "when joining: voter, witness or learner")
	f.Uint64Var(&o.join.replace, "replace", 0, "when joining: ID of the member that this node replaces")
	f.Uint64Var(&o.id, "id", 0, "node ID, never used before in the cluster (default: the position in --members)")
	f.StringVar(&o.secretFile, "secret-file", "", "file with the first member's cluster secret; - is standard input")
	f.StringVar(&o.engine, "engine", "", "directory of a MySQL or Percona Server installation (default: found or downloaded)")
	f.StringVar(&o.series, "series", "", "MySQL series to find or download, such as 8.4 (default when joining: the cluster's)")
	f.StringVar(&o.tarball, "tarball", "", "file with a vendor's binary tarball of MySQL, to install instead of a download")
	f.StringVar(&o.bufferPool, "buffer-pool", "", "InnoDB buffer pool size, such as 8GiB (default: half of the memory)")
	f.StringVar(&o.dataDir, "data-dir", "", "data directory of the node (default "+config.Default().Node.DataDir+")")
	f.StringVar(&o.join.config, "config", packagedConfig, "configuration file to write")
	f.StringVar(&o.user, "user", "phxsql", "system user that runs the node; created if it does not exist")
	f.BoolVar(&o.noStart, "no-start", false, "do not start the service")
	return cmd
}

func (o *setupOptions) run(ctx context.Context, io stdio) error {
	if os.Geteuid() != 0 {
		return &usageError{"setup creates a user and a service, and must be run as root", "sudo phxsql setup ..."}
	}
	q := prompter{bufio.NewReader(io.in), io.out, interactive(io.in)}
	members, err := o.complete(q)
	if err != nil {
		return err
	}
	s := setup{setupOptions: o, io: io, members: members}
	for _, step := range []func(context.Context) error{
		s.findSelf, s.makeUser, s.findSpecifiedEngine, s.writeConfig, s.claimData, s.getSecret, s.chooseSeries, s.checkMachine, s.startService,
	} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	s.printNextSteps()
	return nil
}

// complete prompts for missing options, and determines the node's ID from the member list.
func (o *setupOptions) complete(q prompter) ([]api.InitMember, error) {
	if o.members == "" && len(o.join.seeds) == 0 {
		o.members = q.ask("All members of a new cluster, including this machine, such as db1,db2,db3 (empty: join a cluster)")
		if o.members == "" {
			if seed := q.ask("Admin address of a member of the cluster, such as db1:3309"); seed != "" {
				o.join.seeds = []string{seed}
			}
		}
	}
	switch {
	case o.members == "" && len(o.join.seeds) == 0:
		return nil, &usageError{"neither --members (new cluster) nor --seed (existing cluster) is specified",
			"--members db1,db2,db3, or --seed db1:3309 --token-file FILE --id N"}
	case o.members != "" && len(o.join.seeds) > 0:
		return nil, &usageError{"--members and --seed are mutually exclusive", "use --members for a new cluster, or --seed to join an existing one"}
	case o.members == "":
		return nil, o.completeJoin(q)
	}
	members, err := parseMembers(o.members)
	if err != nil {
		return nil, err
	}
	if o.id == 0 {
		o.id = uint64(findSelfAmong(members, localNames()))
	}
	if o.id == 0 {
		o.id = q.number("ID of this node: 1 for the first member, 2 for the second, ...")
	}
	for _, m := range members {
		if m.ID == paxos.NodeID(o.id) {
			return members, nil
		}
	}
	return nil, &usageError{"this machine is not among the members " + o.members,
		"list it under the address that the others use, or specify its ID with --id N"}
}

func (o *setupOptions) completeJoin(q prompter) error {
	if o.join.tokenFile == "" && o.secretFile == "" {
		o.join.token = q.ask("Join token ('phxsql token create' on a member prints one)")
	}
	if o.id == 0 {
		o.id = q.number("ID for this node, never used before in the cluster")
	}
	if o.id == 0 {
		return &usageError{"the node has no ID", "use --id N with an ID that was never used in the cluster; 'phxsql member list' shows the current ones"}
	}
	return nil
}

// prompter prompts the user on a terminal. Without a terminal, every answer is empty.
type prompter struct {
	in       *bufio.Reader
	out      io.Writer
	terminal bool
}

func (q prompter) ask(what string) string {
	if !q.terminal {
		return ""
	}
	fmt.Fprintf(q.out, "%s: ", what)
	line, err := q.in.ReadString('\n')
	if err != nil {
		return ""
	}
	return strings.TrimSpace(line)
}

func (q prompter) number(what string) uint64 {
	var n uint64
	if _, err := fmt.Sscan(q.ask(what), &n); err != nil {
		return 0
	}
	return n
}

// interactive reports whether in is a terminal. /dev/null is a character device, but not a
// terminal.
func interactive(in io.Reader) bool {
	f, ok := in.(*os.File)
	if !ok {
		return false
	}
	_, err := unix.IoctlGetTermios(int(f.Fd()), unix.TCGETS)
	return err == nil
}
