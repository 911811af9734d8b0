package drill

import (
	"bytes"
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	mysql "github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/consensus/host"
	"github.com/phxsql/phxsql/internal/lab/launch"
	"github.com/phxsql/phxsql/internal/lab/netlab"
	"github.com/phxsql/phxsql/internal/platform/identity"
	"github.com/phxsql/phxsql/internal/platform/problem"
)

// pollInterval is how often a condition of the cluster is checked.
const pollInterval = 25 * time.Millisecond

// maxPollPause is the longest time that the function Eventually pauses between two checks of a
// condition.
const maxPollPause = 250 * time.Millisecond

// SmallBufferPool is a value of Options.BufferPool with which servers start faster.
const SmallBufferPool = "56MiB"

// Options configure a test cluster.
type Options struct {
	Dir     string // directory for all of the cluster's files
	Program string // the phxsql binary
	Nodes   int
	// Namespaces gives each node its own network namespace (requires root), so that it can be
	// partitioned from its peers while its clients still reach it.
	Namespaces bool
	// HostNames makes the nodes know each other by host names, which mock name servers resolve. All
	// traffic then uses the client network, and commands run on a node. It requires Namespaces.
	HostNames bool
	// Disks puts each node's data on its own simulated disk, which can lose power, fill up and hang
	// (requires root and /dev/fuse).
	Disks bool
	// Clocks gives each node its own clock, which can be skewed.
	Clocks bool
	// LogPipes routes each node's log output through a pipe whose reader can be stalled.
	LogPipes bool
	// Split gives each node a splitting port.
	Split bool
	// Encrypted turns on encryption at rest.
	Encrypted bool
	// KeyDisks puts each key directory on a second simulated disk, which loses power with the first. It requires Disks.
	KeyDisks bool
	// SkipTimeZones leaves the time zone tables empty, which saves CPU time.
	SkipTimeZones bool
	// BufferPool is the size of every server's buffer pool. The default is 64MiB.
	BufferPool string
	// MaxConnections is engine.max_connections, or 0 for the default.
	MaxConnections int
	// PooledSessions is the number of idle sessions of a Pool. It is added to the connection limits.
	PooledSessions int
	// Extra is TOML that is appended to every node's configuration.
	Extra string
	// NodeEnv, if set, returns the initial Node.Env of a node.
	NodeEnv func(id int) []string
	// Logf prints a progress message.
	Logf func(format string, args ...any)
}

// Cluster is a running cluster. It is not safe for concurrent use.
type Cluster struct {
	opt      Options
	Nodes    Nodes
	User     string
	Password string
	Env      []string // environment variables added to the commands that Run executes
	clients  *launch.Clients
	net      *netlab.Lab
	names    *netlab.Names // nil without Options.HostNames
	// awaitCommit waits until a workload's next write is acknowledged. A running drill sets this
	// field.
	awaitCommit func(context.Context) error
	// faultyFollower is the ID of the follower that the latest fault was injected into, if the
	// function onFollower selected it. Otherwise it is 0.
	faultyFollower int
}

// New creates a cluster and writes the nodes' configuration files, but starts nothing. The caller
// must call Close.
func New(opt Options) (*Cluster, error) {
	c := &Cluster{opt: opt, User: "app", Password: rand.Text()}
	if opt.Logf == nil {
		c.opt.Logf = func(string, ...any) {}
	}
	if err := os.MkdirAll(opt.Dir, 0o700); err != nil {
		return nil, fmt.Errorf("create cluster directory: %w", err)
	}
	if _, err := identity.CreateSecret(c.path(launch.SecretName)); err != nil {
		return nil, err
	}
	if err := c.buildNetwork(); err != nil {
		c.Close()
		return nil, err
	}
	for i := 1; i <= opt.Nodes; i++ {
		n, err := c.newNode(i, launch.SecretName)
		if err != nil {
			c.Close()
			return nil, err
		}
		c.Nodes = append(c.Nodes, n)
	}
	if err := c.mountDisks(); err != nil {
		c.Close()
		return nil, err
	}
	if err := c.Reconnect(); err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// buildNetwork creates the namespaces and name servers that the options ask for.
func (c *Cluster) buildNetwork() (err error) {
	if !c.opt.Namespaces {
		return nil
	}
	if c.net, err = netlab.New(c.opt.Nodes); err != nil || !c.opt.HostNames {
		return err
	}
	c.names, err = c.net.ServeNames(c.opt.Dir)
	return err
}

// asOperator calls a function that runs a command, and passes it the value of PHXSQL_CONFIG. With
// Options.HostNames, the command runs on a node, because the names resolve only there.
func (c *Cluster) asOperator(run func(config string) error) error {
	if c.names == nil {
		return run(c.opt.Dir)
	}
	n := c.Nodes[max(slices.IndexFunc(c.Nodes, (*Node).Running), 0)]
	done := make(chan error)
	go func() { done <- c.names.Within(n.ID, func() error { return run(n.ConfigFile) }) }()
	return <-done
}

func (c *Cluster) path(name string) string { return filepath.Join(c.opt.Dir, name) }

// newNode chooses a node's addresses and writes its configuration. The certificate lifetime is
// short, so that longer runs also exercise renewal.
func (c *Cluster) newNode(i int, secret string) (*Node, error) {
	listen, err := c.addresses(i)
	if err != nil {
		return nil, err
	}
	if !c.opt.Split {
		listen.Split = ""
	}
	n := &Node{Node: launch.NewNode(c.opt.Dir, i, listen), cluster: c, clock: clock{path: c.path(fmt.Sprintf("node%d.clock", i))}}
	n.SecretFile = c.path(secret)
	if c.opt.NodeEnv != nil {
		n.Env = c.opt.NodeEnv(i)
	}
	if c.opt.Clocks {
		if err := n.clock.set(host.Skew{}); err != nil {
			return nil, err
		}
	}
	settings := launch.Settings{BufferPool: c.opt.BufferPool, Cluster: "certificate_lifetime = \"30s\"\n", Extra: c.opt.Extra}
	if c.names != nil {
		n.Host = netlab.HostName(i)
		settings.Cluster = "" // the effect of a clock jump depends on the lifetime, so keep the default
	}
	if err := n.WriteConfig(settings); err != nil || !c.opt.Encrypted {
		return n, err
	}
	return n, n.Encrypt()
}

// addresses returns a node's listen addresses: the default ports if the node has its own network
// namespace, and otherwise free loopback ports.
func (c *Cluster) addresses(i int) (config.Addresses, error) {
	if c.net == nil {
		return launch.FreeAddresses()
	}
	return launch.Addresses(c.net.ClientAddr(i), c.net.PeerAddr(i), [5]int{splitPort, rwPort, roPort, peerPort, adminPort}), nil
}

// Add creates a node that is not a member of the cluster yet. The node has a configuration file,
// but not the cluster secret. Node.Join makes it a member. Add does not support Options.Namespaces.
func (c *Cluster) Add(id int) (*Node, error) {
	n, err := c.newNode(id, fmt.Sprintf("node%d.secret", id))
	if err != nil {
		return nil, err
	}
	c.Nodes = append(c.Nodes, n)
	return n, c.Reconnect()
}

// Forget kills a node and removes it from c.Nodes.
func (c *Cluster) Forget(n *Node) error {
	err := n.KillAll()
	c.Nodes = slices.DeleteFunc(c.Nodes, func(o *Node) bool { return o == n })
	return errors.Join(err, c.Reconnect(), os.Remove(n.ConfigFile))
}

// Encrypt gives key directories to the nodes, which use them from their next start, and to those that are added later.
func (c *Cluster) Encrypt() (err error) {
	c.opt.Encrypted = true
	for _, n := range c.Nodes {
		err = errors.Join(err, n.Encrypt())
	}
	return err
}

// Reconnect recreates the API clients for the current nodes with the current cluster secret.
func (c *Cluster) Reconnect() error {
	clients, err := launch.Connect(c.path(launch.SecretName), c.Nodes.specs())
	if err != nil {
		return err
	}
	c.clients.Close()
	c.clients = clients
	for i, n := range c.Nodes {
		n.client = clients.Each[i]
	}
	return nil
}

// Start starts all nodes, initializes the cluster, and waits until it is healthy.
func (c *Cluster) Start(ctx context.Context) error {
	for _, n := range c.Nodes {
		if err := n.Start(); err != nil {
			return err
		}
	}
	for _, n := range c.Nodes {
		if err := n.waitUp(ctx); err != nil {
			return err
		}
	}
	initialize := func(string) error { return launch.Init(ctx, c.opt.Program, c.Nodes.specs(), c.User, c.Password) }
	if err := c.asOperator(initialize); err != nil {
		return err
	}
	return c.WaitHealthy(ctx)
}

// waitUp waits until the node's admin API responds. It fails at once if the agent exits.
func (n *Node) waitUp(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	err := Eventually(ctx, func() error {
		if !n.Running() {
			cancel()
		}
		_, err := n.client.Status(ctx)
		return err
	})
	if err != nil {
		return fmt.Errorf("wait for node %d to start: %w\n%s", n.ID, err, n.LogTail())
	}
	return nil
}

// Close kills all processes and removes the namespaces. It keeps the directory.
func (c *Cluster) Close() {
	c.Nodes.healDisks() // a process that is blocked on a disk cannot be killed
	for _, n := range c.Nodes {
		_ = n.KillAll() // an error is ignored: the process has already exited, or the error was reported earlier
	}
	c.clients.Close()
	if c.names != nil {
		c.names.Close()
	}
	if c.net != nil {
		c.net.Close()
	}
	if err := c.closeDisks(); err != nil {
		c.opt.Logf("%v", err)
	}
}

// Run runs a phxsql command against the cluster and returns what it prints.
func (c *Cluster) Run(ctx context.Context, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, c.opt.Program, args...)
	var out, errs bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &errs
	err := c.asOperator(func(config string) error {
		cmd.Env = slices.Concat(os.Environ(), c.Env, []string{"PHXSQL_CONFIG=" + config})
		return cmd.Run()
	})
	if err != nil {
		return out.String(), fmt.Errorf("run phxsql %s: %w: %s", strings.Join(args, " "), err, bytes.TrimSpace(errs.Bytes()))
	}
	return out.String(), nil
}

// API returns an admin API client for all nodes.
func (c *Cluster) API() *api.Client { return c.clients.Any }

// API returns an admin API client for this node alone.
func (n *Node) API() *api.Client { return n.client }

// Status asks any node for the status of the cluster.
func (c *Cluster) Status(ctx context.Context) (api.Status, error) { return c.API().Status(ctx) }

// Master waits for a node that reports itself as the master, and returns it.
func (c *Cluster) Master(ctx context.Context) (*Node, error) {
	var found *Node
	err := Eventually(ctx, func() error {
		for _, n := range c.Nodes {
			if n.isMaster(ctx) {
				found = n
				return nil
			}
		}
		return errors.New("no node is master")
	})
	return found, err
}

// MasterBesides returns an error unless a node other than old is the master.
func (c *Cluster) MasterBesides(ctx context.Context, old *Node) error {
	for _, n := range c.Nodes {
		if n != old && n.isMaster(ctx) {
			return nil
		}
	}
	return fmt.Errorf("no node but node %d is master", old.ID)
}

func (n *Node) isMaster(ctx context.Context) bool {
	if n.paused {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	m, err := n.Self(ctx)
	return err == nil && m.Master
}

// WaitHealthy waits until there is a master, and every other node is a witness or a follower with
// nothing left to apply.
func (c *Cluster) WaitHealthy(ctx context.Context) error { return c.waitFor(ctx, false) }

// WaitServing is like WaitHealthy, but allows replication lag, as under load.
func (c *Cluster) WaitServing(ctx context.Context) error { return c.waitFor(ctx, true) }

func (c *Cluster) waitFor(ctx context.Context, lagging bool) error {
	err := Eventually(ctx, func() error { return c.unhealthy(ctx, lagging) })
	if err == nil {
		return nil
	}
	text, _ := c.Run(context.WithoutCancel(ctx), "status")
	return fmt.Errorf("wait until the cluster is healthy: %w\n%s\n%s", err, text, c.Nodes.logTails())
}

// unhealthy returns the reason why the cluster is not healthy, or nil. It uses the status that each
// node reports for itself. If lagging is false, every node must also have applied all entries that
// the master knows to be chosen.
func (c *Cluster) unhealthy(ctx context.Context, lagging bool) error {
	own := make([]api.MemberStatus, len(c.Nodes))
	for i, n := range c.Nodes {
		m, err := n.Self(ctx)
		switch {
		case err != nil:
			return err
		case n.killed != 0 && m.State != api.StateWitness && (m.Engine.PID == n.killed || m.Engine.PID == 0):
			// Treat the node as unhealthy, even if its status looks normal. The drill has killed
			// the node's mysqld, but the agent keeps reporting the former role until mysqld has
			// exited.
			return fmt.Errorf("node %d has not restarted its killed server", n.ID)
		case lostState(m):
			return fmt.Errorf("node %d does not vote yet", n.ID)
		}
		own[i] = m
	}
	master, err := launch.Serving(own)
	if err != nil || lagging {
		return err
	}
	for _, m := range own {
		if m.State == api.StateWitness {
			m.Log.Applied = m.Log.Chosen // a witness has nothing to apply
		}
		if m.Log.Applied < master.Log.Chosen {
			return fmt.Errorf("node %d has applied instance %d of %d", m.ID, m.Log.Applied, master.Log.Chosen)
		}
	}
	return nil
}

func lostState(m api.MemberStatus) bool {
	return slices.ContainsFunc(m.Problems, func(p api.Problem) bool { return p.Name == problem.LostState })
}

// Self returns the status that the node reports for itself.
func (n *Node) Self(ctx context.Context) (api.MemberStatus, error) {
	if !n.Running() {
		return api.MemberStatus{}, fmt.Errorf("node %d is not running", n.ID)
	}
	st, err := n.client.Status(ctx)
	if err != nil {
		return api.MemberStatus{}, err
	}
	for _, m := range st.Members {
		if int(m.ID) == n.ID {
			return m, nil
		}
	}
	return api.MemberStatus{}, fmt.Errorf("node %d does not report its own status", n.ID)
}

// Namespaces reports whether nodes can be partitioned from each other.
func (c *Cluster) Namespaces() bool { return c.net != nil }

// Size is the number of nodes.
func (c *Cluster) Size() int { return len(c.Nodes) }

// Heal undoes all process and network faults.
func (c *Cluster) Heal() error {
	if c.names != nil {
		c.names.Heal()
	}
	var errs []error
	for _, n := range c.Nodes {
		errs = append(errs, n.Heal())
	}
	if c.net != nil {
		errs = append(errs, c.net.Heal())
	}
	return errors.Join(errs...)
}

// DSN returns the go-sql-driver data source name for a port.
func (c *Cluster) DSN(addr, database string) string {
	cfg := mysql.NewConfig()
	cfg.User = c.User
	cfg.Passwd = c.Password
	cfg.Net = "tcp"
	cfg.Addr = addr
	cfg.DBName = database
	cfg.AllowNativePasswords = true
	cfg.Timeout = 12 * time.Second
	return cfg.FormatDSN()
}

// Open returns a connection pool for a port. The driver's logging is disabled, because lost
// connections are expected in a drill.
func (c *Cluster) Open(addr, database string, with ...Setting) (*sql.DB, error) {
	cfg, err := mysql.ParseDSN(c.DSN(addr, database))
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", addr, err)
	}
	return openPool(cfg, with)
}

// AnyReads is the Setting for sessions of a read-only port that must see a node's data as it is,
// without waiting for the node to catch up.
func AnyReads(cfg *mysql.Config) {
	if cfg.Params == nil {
		cfg.Params = map[string]string{}
	}
	cfg.Params["@phxsql_reads"] = "'any'"
}

func openPool(cfg *mysql.Config, with []Setting) (*sql.DB, error) {
	cfg.Logger = &mysql.NopLogger{}
	for _, set := range with {
		set(cfg)
	}
	conn, err := mysql.NewConnector(cfg)
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", cfg.Addr, err)
	}
	return sql.OpenDB(conn), nil
}

// Exec runs statements through the read-write port of the first running node.
func (c *Cluster) Exec(ctx context.Context, statements ...string) error {
	for _, n := range c.Nodes {
		if n.Running() && !n.paused {
			return execAll(ctx, c, n.RW, statements)
		}
	}
	return errors.New("execute: no node is running")
}

// Eventually calls f until f succeeds. If the context ends first, it returns the last error of f.
// The pause between calls is pollInterval at first. It grows up to maxPollPause with the duration of
// a call and of the whole wait, so that polling does not take CPU time from the nodes.
func Eventually(ctx context.Context, f func() error) error {
	start := time.Now()
	var previous error
	for {
		began := time.Now()
		err := f()
		if err == nil {
			return nil
		}
		if ctx.Err() != nil && previous != nil { // the end of the context may have caused err, and would hide the real failure
			return fmt.Errorf("%w (before that: %s)", err, previous.Error())
		}
		previous = err
		pause := max(pollInterval, 2*time.Since(began), time.Since(start)/20)
		select {
		case <-ctx.Done():
			return err
		case <-time.After(min(pause, maxPollPause)):
		}
	}
}
