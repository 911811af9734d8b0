package main

import (
	"bufio"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/members/setup"
	"github.com/phxsql/phxsql/internal/platform/hint"
)

func setupCommand(io stdio) *cobra.Command {
	o := setup.Options{Join: setup.Join{By: operatorName()}, Out: io.out, Err: io.err}
	var set []string
	cmd := &cobra.Command{
		Use:   "setup --members HOST,HOST,HOST | --seed HOST:PORT --token-file FILE --id N",
		Short: "Set up this machine as a node: configuration, secret, MySQL and service",
		Long: `Set up this machine as a node. Run as root, the command finds or downloads a MySQL that the
service user can run, writes the configuration, checks the machine and starts the service.
A repeated command applies changed options until the node belongs to a cluster, and never changes
or restarts a member. On a terminal, it prompts for missing values. 'phxsql deploy' runs this
command on several machines at once.

For a new cluster, give the same member list on every machine; each machine finds itself in the
list. The first member generates the cluster secret, which the others need. 'phxsql init' then
creates the cluster. To join an existing cluster, give the address of a member and a join token.`,
		Example: `  phxsql setup --members db1,db2,db3                                      # on db1
  ssh db1 sudo cat /etc/phxsql/cluster.secret |
      phxsql setup --members db1,db2,db3 --secret-file -                  # on db2 and db3
  phxsql setup --seed db1:3309 --token-file token.txt --id 4              # joins a cluster`,
		Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			o.Join.RoleSet = cmd.Flags().Changed("role")
			if isTerminal(io.in) {
				o.Prompt = prompter(io)
			}
			var err error
			if o.Values, err = fileValues(set); err != nil {
				return err
			}
			err = setup.Run(cmd.Context(), o)
			if failed, ok := errors.AsType[*setup.CheckError](err); ok {
				return &exitError{failed.ExitCode}
			}
			return err
		},
	}
	f := cmd.Flags()
	f.StringVar(&o.Members, "members", "", "all members of a new cluster, in the same order on every machine: HOST or ID=HOST:PORT")
	f.StringSliceVar(&o.Join.Seeds, "seed", nil, "admin address (host:port) of a member of an existing cluster")
	f.StringVar(&o.Join.TokenFile, "token-file", "", "file with a join token; - is standard input")
	f.StringVar(&o.Join.Role, "role", "voter", "when joining: voter, witness or learner")
	f.Uint64Var(&o.Join.Replace, "replace", 0, "when joining: ID of the member that this node replaces")
	f.Uint64Var(&o.ID, "id", 0, "node ID, never used before in the cluster (default: the position in --members)")
	f.StringVar(&o.SecretFile, "secret-file", "", "file with the first member's cluster secret; - is standard input")
	f.StringVar(&o.Engine, "engine", "", "directory of a MySQL or Percona Server installation (default: found or downloaded)")
	f.StringVar(&o.Series, "series", "", "MySQL series to find or download, such as 8.4 (default when joining: the cluster's)")
	f.StringVar(&o.Tarball, "tarball", "", "file with a vendor's binary tarball of MySQL, to install instead of a download")
	f.StringVar(&o.SHA256, "sha256", "", "SHA-256 checksum that the tarball must have")
	f.StringVar(&o.BufferPool, "buffer-pool", "", "InnoDB buffer pool size, such as 8GiB (default: half of the memory)")
	f.StringVar(&o.DataDir, "data-dir", "", "data directory of the node (default "+config.Default().Node.DataDir+")")
	f.StringVar(&o.Zone, "zone", "", "failure domain of this machine, such as a rack or an availability zone")
	f.StringArrayVar(&set, "set", nil, setUsage)
	f.StringVar(&o.Join.Config, "config", config.PackagedFile, "configuration file to write")
	f.StringVar(&o.User, "system-user", setup.DefaultUser, "system user that runs the node; created if it does not exist")
	f.BoolVar(&o.NoStart, "no-start", false, "do not start the service")
	return cmd
}

const setUsage = "further key of the configuration file, as KEY=VALUE, such as engine.options.lower_case_table_names=1; repeatable"

// fileValues parses the values of --set.
func fileValues(pairs []string) (config.Values, error) {
	values := config.Values{}
	for _, pair := range pairs {
		key, value, ok := strings.Cut(pair, "=")
		switch {
		case !ok:
			return nil, hint.Usage(fmt.Sprintf("--set is %q", pair), "write KEY=VALUE; 'phxsql config sample' lists the keys")
		case slices.Contains([]string{"node.id", "node.zone", "node.data_dir", "engine.basedir"}, key):
			return nil, hint.Usage("--set cannot set "+key, "see --help for its own option")
		}
		values.Put(key, value)
	}
	return values, nil
}

// prompter returns a function that prints a question and reads one line as the answer. At end of
// file, the answer is empty.
func prompter(io stdio) func(question string) string {
	in := bufio.NewReader(io.in)
	return func(question string) string {
		fmt.Fprintf(io.out, "%s: ", question)
		line, err := in.ReadString('\n')
		if err != nil {
			return ""
		}
		return strings.TrimSpace(line)
	}
}
