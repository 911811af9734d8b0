// Package setup prepares a machine to run a node: the service user, the configuration, the cluster
// secret, MySQL and the systemd service. It implements 'phxsql setup' and the preparation for
// 'phxsql join'. Every step keeps what already exists, so it can be repeated.
package setup

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/paxos"
)

// Options are the flags of 'phxsql setup'.
type Options struct {
	Join       Join   // Config is always set; the other fields apply when joining an existing cluster
	User       string // the system user that runs the node
	Members    string // the members of a new cluster; see ParseMembers
	ID         uint64 // this node's ID; if 0, this machine's position in Members is used
	SecretFile string // file that contains the cluster secret; "-" means standard input
	Engine     string // directory of a MySQL installation
	Series     string
	Tarball    string
	SHA256     string // the expected checksum of Tarball, if any
	BufferPool string
	DataDir    string
	Zone       string
	Values     config.Values // further keys of the configuration file
	NoStart    bool

	// The following have no flags. They are for package deploy.
	Program  string // the program that the service runs; by default, this one
	Secret   string // the cluster secret, instead of SecretFile
	Renumber bool   // a node that belongs to no cluster may get another ID
	Quiet    bool   // do not print the next steps

	// Prompt asks the user for a missing value. It is nil if there is no terminal.
	Prompt   func(question string) string
	Out, Err io.Writer // Out receives progress messages, and Err receives warnings
}

// Run sets up this machine as a node. It must be called as root.
func Run(ctx context.Context, o Options) error {
	if os.Geteuid() != 0 {
		return hint.Usage("setup creates a user and a service, and must be run as root", "sudo phxsql setup ...")
	}
	members, err := o.complete()
	if err != nil {
		return err
	}
	s := setup{Options: &o, members: members}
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

// complete prompts for missing options, and determines the node's ID from the member list. It also
// makes paths absolute, because the systemd service and setup's child processes have a different
// working directory.
func (o *Options) complete() ([]api.InitMember, error) {
	if o.SHA256 != "" && o.Tarball == "" {
		return nil, hint.Usage("--sha256 requires --tarball", "")
	}
	for _, path := range []*string{&o.Join.Config, &o.Engine, &o.DataDir} {
		if *path == "" {
			continue
		}
		abs, err := filepath.Abs(*path)
		if err != nil {
			return nil, fmt.Errorf("resolve %s: %w", *path, err)
		}
		*path = abs
	}
	if o.Members == "" && len(o.Join.Seeds) == 0 {
		o.Members = o.ask("All members of a new cluster, including this machine, such as db1,db2,db3 (empty: join a cluster)")
		if o.Members == "" {
			if seed := o.ask("Admin address of a member of the cluster, such as db1:3309"); seed != "" {
				o.Join.Seeds = []string{seed}
			}
		}
	}
	switch {
	case o.Members == "" && len(o.Join.Seeds) == 0:
		return nil, hint.Usage("neither --members (new cluster) nor --seed (existing cluster) is specified",
			"--members db1,db2,db3, or --seed db1:3309 --token-file FILE --id N")
	case o.Members != "" && len(o.Join.Seeds) > 0:
		return nil, hint.Usage("--members and --seed are mutually exclusive", "use --members for a new cluster, or --seed to join an existing one")
	case o.Members == "":
		return nil, o.completeJoin()
	}
	members, err := ParseMembers(o.Members)
	if err != nil {
		return nil, err
	}
	if o.ID == 0 {
		o.ID = uint64(findSelfAmong(members, localNames()))
	}
	if o.ID == 0 {
		o.ID = o.askNumber("ID of this node: 1 for the first member, 2 for the second, ...")
	}
	for _, m := range members {
		if m.ID == paxos.NodeID(o.ID) {
			return members, nil
		}
	}
	return nil, hint.Usage("this machine is not among the members "+o.Members,
		"list it under the address that the others use, or specify its ID with --id N")
}

func (o *Options) completeJoin() error {
	if o.Join.Token == "" && o.Join.TokenFile == "" && o.SecretFile == "" {
		o.Join.Token = o.ask("Join token ('phxsql token create' on a member prints one)")
	}
	if o.ID == 0 {
		o.ID = o.askNumber("ID for this node, never used before in the cluster")
	}
	if o.ID == 0 {
		return hint.Usage("the node has no ID", "use --id N with an ID that was never used in the cluster; 'phxsql member list' shows the current ones")
	}
	return nil
}

// ask returns the user's answer, or "" if there is no terminal.
func (o *Options) ask(question string) string {
	if o.Prompt == nil {
		return ""
	}
	return o.Prompt(question)
}

// askNumber prompts the user for a number. It returns 0 if the answer is not a number.
func (o *Options) askNumber(question string) uint64 {
	var n uint64
	if _, err := fmt.Sscan(o.ask(question), &n); err != nil {
		return 0
	}
	return n
}

// DefaultPeerPort is the peer port of the default configuration.
const DefaultPeerPort = "3308"

// ParseMembers reads "1=host:port,2=host:port" or "host,host".
func ParseMembers(text string) ([]api.InitMember, error) {
	const syntax = "write --members 1=host:port,2=host:port,3=host:port"
	if text == "" {
		return nil, hint.Usage("the members of the new cluster are not specified", syntax)
	}
	var ms []api.InitMember
	named := strings.Contains(text, "=")
	for i, part := range strings.Split(text, ",") {
		m := api.InitMember{ID: paxos.NodeID(i + 1), Peer: part}
		if id, addr, ok := strings.Cut(part, "="); ok {
			n, err := strconv.ParseUint(id, 10, 31)
			if err != nil || n == 0 {
				return nil, hint.Usage(fmt.Sprintf("%q is not a node ID", id), syntax)
			}
			m.ID, m.Peer = paxos.NodeID(n), addr
		} else if named {
			return nil, hint.Usage(fmt.Sprintf("member %q has no ID, but other members do", part), syntax)
		}
		m.Peer = api.WithPort(m.Peer, DefaultPeerPort)
		if host, _, err := net.SplitHostPort(m.Peer); err != nil || host == "" {
			return nil, hint.Usage(fmt.Sprintf("%q is not an address", part), syntax)
		}
		ms = append(ms, m)
	}
	return ms, nil
}
