package main

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/lab/netlab"
	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/paxos"
)

// variant is a configuration of PhxSQL.
type variant struct {
	drill.Options // Options.Nodes does not count the witness
	witness       bool
	hostNames     bool          // the members' addresses have a host name
	delay         time.Duration // one-way network delay between nodes
}

var variants = map[string]variant{
	"phxsql":    {Options: drill.Options{Nodes: 3}},
	"witness":   {Options: drill.Options{Nodes: 2}, witness: true},
	"named":     {Options: drill.Options{Nodes: 3}, hostNames: true},
	"alone":     {Options: drill.Options{Nodes: 1}},
	"encrypted": {Options: drill.Options{Nodes: 3, Encrypted: true}},
	"unbounded": {Options: drill.Options{Nodes: 3, Extra: "[flow]\nmax_lag = \"0s\"\n"}},
	"unbatched": {Options: drill.Options{Nodes: 3, Extra: "[replication]\nbatched_apply = false\n"}},
	"pfs-full":  {Options: drill.Options{Nodes: 3, Extra: "performance_schema = true\n"}},
	// The variant "near" uses the same traffic shaping as "far", but adds almost no delay. It shows
	// how much CPU time the simulation of network delay itself costs.
	"near": {Options: drill.Options{Nodes: 3, Namespaces: true}, delay: time.Nanosecond},
	"far":  {Options: drill.Options{Nodes: 3, Namespaces: true}, delay: 1500 * time.Microsecond},
}

// parseVariant reads NAME[:OPTION=VALUE]...[@PROGRAM].
func parseVariant(text string) (variant, error) {
	text, program, _ := strings.Cut(text, "@")
	parts := strings.Split(text, ":")
	v, ok := variants[parts[0]]
	if !ok {
		return v, fmt.Errorf("unknown system %q", parts[0])
	}
	v.Program = program
	v.Extra += "[engine.options]\nmax_prepared_stmt_count = \"1000000\"\n"
	for _, option := range parts[1:] {
		name, value, _ := strings.Cut(option, "=")
		v.Extra += fmt.Sprintf("%s = %q\n", name, value)
	}
	return v, nil
}

// phxsql is a PhxSQL cluster under test.
type phxsql struct {
	label  string
	dir    string
	c      *drill.Cluster
	master *drill.Node
	dbs    []*sql.DB
}

func (e *environment) startPhxSQL(ctx context.Context, label, dir string, v variant) (*phxsql, error) {
	v.Dir = dir
	v.Program = cmp.Or(v.Program, e.program)
	v.BufferPool = e.bufferPool.String()
	if e.roundTrip > 0 {
		v.Namespaces, v.delay = true, e.roundTrip/2
	}
	c, err := drill.New(v.Options)
	if err != nil {
		return nil, err
	}
	s := &phxsql{label: label, dir: dir, c: c}
	if err := s.start(ctx, e.mysqlData, v); err != nil {
		s.close()
		return nil, err
	}
	return s, nil
}

func dataDir(n *drill.Node) string { return filepath.Join(n.Dir(), drill.DataPart, "data") }

func (s *phxsql) start(ctx context.Context, data string, v variant) error {
	if v.hostNames {
		if err := s.useHostNames(); err != nil {
			return err
		}
	}
	for _, n := range s.c.Nodes {
		if err := datadir.Claim(n.Dir(), paxos.NodeID(n.ID)); err != nil {
			return err
		}
		if err := copyData(dataDir(n), data); err != nil {
			return err
		}
	}
	if err := s.c.Start(ctx); err != nil {
		return err
	}
	if v.Encrypted {
		if _, err := s.c.Run(ctx, "encryption", "convert", "--accept", "blocked_writes"); err != nil {
			return err
		}
	}
	if v.witness {
		if err := s.addWitness(ctx); err != nil {
			return err
		}
	}
	if v.Namespaces {
		for _, n := range s.c.Nodes {
			if err := n.Shape(netlab.Shape{Delay: v.delay}, netlab.Shape{}); err != nil {
				return err
			}
		}
	}
	// Disable consistency checks. A check reads all rows, so it would distort any measurement that
	// runs at the same time.
	if _, err := s.c.Run(ctx, "config", "set", "audit.enabled", "false"); err != nil {
		return err
	}
	return s.connect(ctx)
}

// memberHostName is the host name of the members of the system "named".
const memberHostName = "localhost"

// useHostNames replaces the IP address of the nodes with a host name, before their first start.
func (s *phxsql) useHostNames() error {
	rename := strings.NewReplacer(netlab.Loopback()+":", memberHostName+":").Replace
	for _, n := range s.c.Nodes {
		for _, addr := range []*string{&n.RW, &n.RO, &n.Split, &n.Peer, &n.Admin} {
			*addr = rename(*addr)
		}
		text, err := os.ReadFile(n.ConfigFile)
		if err != nil {
			return err
		}
		if err := os.WriteFile(n.ConfigFile, []byte(rename(string(text))), 0o600); err != nil {
			return err
		}
	}
	return s.c.Reconnect()
}

func (s *phxsql) addWitness(ctx context.Context) error {
	token, err := s.c.Run(ctx, "token", "create")
	if err != nil {
		return err
	}
	n, err := s.c.Add(len(s.c.Nodes) + 1)
	if err != nil {
		return err
	}
	n.Witness = true
	if err := n.Join(token, "--role", "witness"); err != nil {
		return err
	}
	return s.c.WaitHealthy(ctx)
}

// connect finds the master and opens a pool for each server.
func (s *phxsql) connect(ctx context.Context) (err error) {
	s.disconnect()
	if s.master, err = s.c.Master(ctx); err != nil {
		return err
	}
	addresses := []string{s.master.RW}
	for _, n := range s.others() {
		if !n.Witness {
			addresses = append(addresses, n.RO)
		}
	}
	for _, addr := range addresses {
		db, err := connect(addr, s.c.User, s.c.Password)
		if err != nil {
			return err
		}
		s.dbs = append(s.dbs, db)
	}
	return nil
}

func (s *phxsql) disconnect() {
	for _, db := range s.dbs {
		db.Close()
	}
	s.dbs = nil
}

// others returns all nodes except the master.
func (s *phxsql) others() drill.Nodes {
	return slices.DeleteFunc(slices.Clone(s.c.Nodes), func(n *drill.Node) bool { return n == s.master })
}

// socket returns the path of the Unix socket of the master's mysqld.
func (s *phxsql) socket() string { return filepath.Join(s.master.Dir(), "mysqld", "mysqld.sock") }

func (s *phxsql) name() string         { return s.label }
func (s *phxsql) databases() []*sql.DB { return s.dbs }

func (s *phxsql) close() {
	s.disconnect()
	s.c.Close()
	os.RemoveAll(s.dir)
}

func (s *phxsql) address() (host, port, user, password string) {
	host, port, _ = net.SplitHostPort(s.master.RW)
	return host, port, s.c.User, s.c.Password
}

func (s *phxsql) pids() ([][]int, error) {
	var all [][]int
	for _, n := range append(drill.Nodes{s.master}, s.others()...) {
		pids := []int{n.PID()}
		if !n.Witness {
			server, err := n.ServerPID()
			if err != nil {
				return nil, err
			}
			pids = append(pids, server)
		}
		all = append(all, pids)
	}
	return all, nil
}

// drain waits until the followers have applied all transactions. It queries the MySQL servers
// directly, as the benchmark does for the other systems. It does not use 'phxsql status', whose
// figures can be a second old.
func (s *phxsql) drain(ctx context.Context) error {
	if self, err := s.master.Self(ctx); err != nil || !self.Master {
		return errors.Join(fmt.Errorf("node %d is no longer the master:\n%s", s.master.ID, s.master.LogTail()), err)
	}
	return caughtUp(ctx, s.dbs)
}
