package drill

import (
	"bytes"
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/BurntSushi/toml"
	mysql "github.com/go-sql-driver/mysql"
)

// Stage describes an existing staging cluster and the faults that may be injected into it. The
// drill accesses that cluster only through its client ports and through user-supplied shell
// commands.
type Stage struct {
	User         string `toml:"user"`
	PasswordFile string `toml:"password_file"` // relative to the stage file
	Nodes        []StageNode
	Faults       []StageFault

	password string
}

// StageNode is a node of a staging cluster.
type StageNode struct {
	Name  string `toml:"name"` // replaces {node} in commands
	RW    string `toml:"rw"`   // the read-write port, as host:port
	RO    string `toml:"ro"`
	Split string `toml:"split"` // the splitting port; optional
}

// StageFault is a fault that may be injected into nodes of a staging cluster.
type StageFault struct {
	Name   string        `toml:"name"`
	On     string        `toml:"on"`    // master, follower, any or all; default any
	Inject string        `toml:"break"` // shell command that injects the fault; it runs once per affected node, with {node} replaced by the node's name
	Repair string        `toml:"mend"`
	Hold   time.Duration `toml:"hold"`   // time between Inject and Repair; default 3s
	Outage bool          `toml:"outage"` // the cluster may be unavailable until Repair has run
}

// commandLimit is the time limit for one shell command that injects or repairs a fault on a staging
// cluster.
const commandLimit = 2 * time.Minute

// LoadStage reads the description of a staging cluster from a TOML file.
func LoadStage(path string) (*Stage, error) {
	var s struct {
		Stage
		Node  []StageNode  `toml:"node"`
		Fault []StageFault `toml:"fault"`
	}
	meta, err := toml.DecodeFile(path, &s)
	if err != nil {
		return nil, fmt.Errorf("read target: %w", err)
	}
	if unknown := meta.Undecoded(); len(unknown) > 0 {
		return nil, fmt.Errorf("read target %s: unknown key %s", path, unknown[0])
	}
	s.Nodes, s.Faults = s.Node, s.Fault
	if s.PasswordFile != "" {
		if !filepath.IsAbs(s.PasswordFile) {
			s.PasswordFile = filepath.Join(filepath.Dir(path), s.PasswordFile)
		}
		b, err := os.ReadFile(s.PasswordFile)
		if err != nil {
			return nil, fmt.Errorf("read target: %w", err)
		}
		s.password = strings.TrimRight(string(b), "\r\n")
	}
	if err := s.check(); err != nil {
		return nil, fmt.Errorf("read target %s: %w", path, err)
	}
	return &s.Stage, nil
}

// check validates the stage, reports all errors together, and fills in defaults.
func (s *Stage) check() error {
	var errs []error
	refuse := func(format string, args ...any) { errs = append(errs, fmt.Errorf(format, args...)) }
	if s.User == "" {
		refuse("user is missing")
	}
	if len(s.Nodes) == 0 {
		refuse("there is no [[node]]")
	}
	if len(s.Faults) == 0 {
		refuse("there is no [[fault]]")
	}
	for i, n := range s.Nodes {
		if n.Name == "" || n.RW == "" || n.RO == "" {
			refuse("node %d needs name, rw and ro", i+1)
		}
	}
	for i := range s.Faults {
		f := &s.Faults[i]
		if f.Name == "" || f.Inject == "" || f.Repair == "" {
			refuse("fault %d needs name, break and mend", i+1)
		}
		f.On = cmp.Or(f.On, "any")
		if !slices.Contains([]string{"master", "follower", "any", "all"}, f.On) {
			refuse("fault %s: on is %q, not master, follower, any or all", f.Name, f.On)
		}
		f.Hold = cmp.Or(f.Hold, 3*time.Second)
		if f.Hold < 0 {
			refuse("fault %s: hold is negative", f.Name)
		}
	}
	return errors.Join(errs...)
}

// String lists the commands that the drill would run.
func (s *Stage) String() string {
	var b strings.Builder
	for _, f := range s.Faults {
		fmt.Fprintf(&b, "%s (on %s, for %v)\n", f.Name, f.On, f.Hold)
		for _, n := range s.Nodes {
			fmt.Fprintf(&b, "  %s: %s\n  %s  then: %s\n", n.Name, n.command(f.Inject), strings.Repeat(" ", len(n.Name)), n.command(f.Repair))
		}
	}
	return b.String()
}

func (n StageNode) command(text string) string { return strings.ReplaceAll(text, "{node}", n.Name) }

// run runs a fault's command for each of the given nodes, and returns all errors.
func (s *Stage) run(ctx context.Context, nodes []int, text string) error {
	ctx, cancel := context.WithTimeout(ctx, commandLimit)
	defer cancel()
	var errs []error
	for _, i := range nodes {
		line := s.Nodes[i].command(text)
		cmd := exec.CommandContext(ctx, "/bin/sh", "-c", line)
		cmd.WaitDelay = time.Second
		if out, err := cmd.CombinedOutput(); err != nil {
			errs = append(errs, fmt.Errorf("run %q: %w: %s", line, err, bytes.TrimSpace(out)))
		}
	}
	return errors.Join(errs...)
}

// selectVictims selects the nodes that a fault affects, given the master.
func (s *Stage) selectVictims(f StageFault, master int, rng *rand.Rand) []int {
	all := rng.Perm(len(s.Nodes))
	switch f.On {
	case "all":
		return all
	case "master":
		return []int{master}
	case "follower":
		all = slices.DeleteFunc(all, func(i int) bool { return i == master && len(s.Nodes) > 1 })
	}
	return all[:1]
}

// Ports returns the client ports of each node, numbered from 1.
func (s *Stage) Ports() []Ports {
	var ps []Ports
	for i, n := range s.Nodes {
		ps = append(ps, Ports{i + 1, n.RW, n.RO, n.Split})
	}
	return ps
}

// Open returns a pool for a port.
func (s *Stage) Open(addr, database string, with ...Setting) (*sql.DB, error) {
	cfg := mysql.NewConfig()
	cfg.User = s.User
	cfg.Passwd = s.password
	cfg.Net = "tcp"
	cfg.Addr = addr
	cfg.DBName = database
	cfg.Timeout = 12 * time.Second
	return openPool(cfg, with)
}

// Exec runs statements through the first read-write port on which all of them succeed.
func (s *Stage) Exec(ctx context.Context, statements ...string) error {
	var errs []error
	for _, n := range s.Nodes {
		err := execAll(ctx, s, n.RW, statements)
		if err == nil {
			return nil
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

func execAll(ctx context.Context, t Target, addr string, statements []string) error {
	db, err := t.Open(addr, "")
	if err != nil {
		return err
	}
	defer db.Close()
	for _, q := range statements {
		if _, err := db.ExecContext(ctx, q); err != nil {
			return fmt.Errorf("execute %.60q: %w", q, err)
		}
	}
	return nil
}

// serverAt returns the UUID of the server that a port leads to.
func (s *Stage) serverAt(ctx context.Context, addr string) (string, error) {
	// Read the UUID from the Performance Schema. @@server_uuid would not identify the server,
	// because it returns the cluster's UUID on every node.
	const who = "SELECT VARIABLE_VALUE FROM performance_schema.global_variables WHERE VARIABLE_NAME = 'server_uuid'"
	ctx, cancel := context.WithTimeout(ctx, registerTimeout)
	defer cancel()
	db, err := s.Open(addr, "")
	if err != nil {
		return "", err
	}
	defer db.Close()
	lines, err := query(ctx, db, who)
	if err != nil {
		return "", err
	}
	return lines[0], nil
}

// ownServers asks each node's read-only port for its server UUID, and returns a map from the UUID
// to the node's index in s.Nodes. It also returns the errors of the nodes that do not respond. The
// map is nil if two read-only ports lead to the same server, because the drill cannot then tell the
// nodes apart. This happens while a read-only port forwards to another node.
func (s *Stage) ownServers(ctx context.Context) (map[string]int, error) {
	var errs []error
	own := map[string]int{}
	for i, n := range s.Nodes {
		id, err := s.serverAt(ctx, n.RO)
		if other, ok := own[id]; ok {
			return nil, fmt.Errorf("the read-only ports of %s and %s lead to the same server; see read_port.forward", s.Nodes[other].Name, n.Name)
		}
		errs = append(errs, err)
		if err == nil {
			own[id] = i
		}
	}
	return own, errors.Join(errs...)
}

// master returns the index of the master in s.Nodes. It finds the master by asking which server a
// read-write port leads to.
func (s *Stage) master(ctx context.Context) (int, error) {
	own, err := s.ownServers(ctx)
	if own == nil {
		return 0, fmt.Errorf("find the master: %w", err)
	}
	errs := []error{err}
	for _, n := range s.Nodes {
		id, err := s.serverAt(ctx, n.RW)
		if i, ok := own[id]; err == nil && ok {
			return i, nil
		}
		errs = append(errs, err)
	}
	return 0, fmt.Errorf("find the master: no read-write port leads to a node whose read-only port responds: %w", errors.Join(errs...))
}
