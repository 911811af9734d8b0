package drill

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/prometheus/procfs"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/settings"
	"github.com/phxsql/phxsql/internal/consensus/host"
	"github.com/phxsql/phxsql/internal/lab/launch"
	"github.com/phxsql/phxsql/internal/lab/netlab"
	"github.com/phxsql/phxsql/internal/lab/powerloss"
	"github.com/phxsql/phxsql/internal/platform/proc"
	"github.com/phxsql/phxsql/internal/platform/retry"
)

// stopTimeout limits a graceful stop of a node.
const stopTimeout = 40 * time.Second

// Node is one node of a cluster: an agent and its server.
type Node struct {
	launch.Node
	Witness bool     // the node has no mysqld; set by the caller that makes the node a witness
	Env     []string // added to the environment of the agent

	cluster  *Cluster
	disk     *powerloss.Disk // holds DataDir; nil for the real disk
	keyDisk  *powerloss.Disk // holds KeyDir; nil for the real disk
	client   *api.Client
	agent    *launch.Process // nil before the first start
	paused   bool
	hung     bool // the node's mysqld is paused
	killed   int  // process ID of the last server that KillServer ended
	clock    clock
	dataLost bool     // the node's data was deleted, and the cluster has not been healthy since
	pipe     *logPipe // feeds the log file; nil if unused

	dataWasFull   bool // a fault has filled the disk of the node's mysqld
	inMaintenance bool // a fault has requested the node's maintenance, and has not ended it yet
}

// localReadEnv holds environment variables that make a node's read-only port always serve that
// node's own data, as the drill's checks require. A cluster-wide setting overrides the environment variables.
var localReadEnv = []string{"PHXSQL_READ_PORT_FORWARD=never", "PHXSQL_READ_PORT_MAX_STALENESS=0s"}

// limitsEnv returns the environment variables that set the connection limits.
func (o Options) limitsEnv() []string {
	if o.MaxConnections == 0 && o.PooledSessions == 0 {
		return nil
	}
	defaults := config.Default()
	return []string{
		fmt.Sprint("PHXSQL_ENGINE_MAX_CONNECTIONS=", cmp.Or(o.MaxConnections, defaults.Engine.MaxConnections)+o.PooledSessions),
		fmt.Sprint("PHXSQL_PROXY_MAX_CONNECTIONS=", defaults.Proxy.MaxConnections+o.PooledSessions),
	}
}

// Start starts the node's agent.
func (n *Node) Start() error { return n.run("server", "--config", n.ConfigFile) }

// Join starts a node that was created by Cluster.Add. It runs "phxsql join", as a user would, and
// does not wait for the join to complete.
func (n *Node) Join(token string, args ...string) error {
	path := n.cluster.path(fmt.Sprintf("node%d.token", n.ID))
	if err := os.WriteFile(path, []byte(token), 0o600); err != nil {
		return fmt.Errorf("write token: %w", err)
	}
	args = append([]string{"join", "--config", n.ConfigFile, "--token-file", path}, args...)
	for _, o := range n.cluster.Nodes {
		if o != n && o.Running() {
			args = append(args, "--seed", o.Admin)
		}
	}
	return n.run(args...)
}

// TakeAddress configures the node n to use the peer address of the node old. It must be called
// before n is first started.
func TakeAddress(n, old *Node) error {
	text, err := os.ReadFile(n.ConfigFile)
	if err != nil {
		return fmt.Errorf("move node %d: %w", n.ID, err)
	}
	moved := strings.Replace(string(text), strconv.Quote(n.Peer), strconv.Quote(old.Peer), 1)
	n.Peer = old.Peer
	return os.WriteFile(n.ConfigFile, []byte(moved), 0o600)
}

func (n *Node) run(args ...string) error {
	if n.Running() {
		return fmt.Errorf("start node %d: it is already running", n.ID)
	}
	c := n.cluster
	cmd := launch.Command{Program: c.opt.Program, Args: args, Env: slices.Concat(localReadEnv, c.opt.limitsEnv(), n.Env), LogFile: n.LogFile}
	if c.opt.Clocks {
		cmd.Env = append(cmd.Env, host.EnvSkew+"="+n.clock.path)
	}
	if c.opt.SkipTimeZones {
		cmd.Env = append(cmd.Env, settings.EnvSkipTimeZones+"=1")
	}
	if c.opt.LogPipes {
		cmd.Redirect = n.redirectLog
	}
	if c.names != nil {
		cmd.Within = func(start func() error) error { return c.names.Within(n.ID, start) }
	} else if c.net != nil {
		cmd.Within = func(start func() error) error { return c.net.Within(n.ID, start) }
	}
	agent, err := launch.Start(cmd)
	if err != nil {
		return fmt.Errorf("start node %d: %w", n.ID, err)
	}
	n.agent = agent
	n.paused = false
	n.hung = false
	return nil
}

// redirectLog routes the agent's output through a new logPipe.
func (n *Node) redirectLog(log io.Writer) (output *os.File, finish func(), err error) {
	if n.pipe, err = newLogPipe(log); err != nil {
		return nil, nil, err
	}
	return n.pipe.in, n.pipe.close, nil
}

// Dir returns the node's data directory.
func (n *Node) Dir() string { return n.DataDir }

// Config returns the path of the node's configuration file.
func (n *Node) Config() string { return n.ConfigFile }

// Log returns the path of the agent's log file.
func (n *Node) Log() string { return n.LogFile }

// LogTail returns the end of the node's log.
func (n *Node) LogTail() string {
	b, err := os.ReadFile(n.LogFile)
	if err != nil {
		return err.Error()
	}
	lines := strings.Split(strings.TrimSpace(string(b)), "\n")
	return strings.Join(lines[max(0, len(lines)-25):], "\n")
}

// Running reports whether the agent's process is running.
func (n *Node) Running() bool { return n.agent.Running() }

func (n *Node) signal(s syscall.Signal) error {
	if !n.Running() {
		return fmt.Errorf("signal node %d: it is not running", n.ID)
	}
	return n.agent.Signal(s)
}

// KillAgent kills the agent; the kernel kills its server with it.
func (n *Node) KillAgent() error {
	if err := n.signal(syscall.SIGKILL); err != nil {
		return err
	}
	n.healDisk() // a process that is blocked on a disk cannot be killed
	<-n.agent.Exited()
	return nil
}

// ServerPID returns the process ID of the node's mysqld.
func (n *Node) ServerPID() (int, error) {
	all, err := procfs.AllProcs()
	if err != nil {
		return 0, fmt.Errorf("find server of node %d: %w", n.ID, err)
	}
	for _, p := range all {
		args, _ := p.CmdLine() // empty if the process has exited
		if line := strings.Join(args, " "); strings.Contains(line, n.DataDir+"/") && strings.Contains(line, "mysqld") {
			return p.PID, nil
		}
	}
	return 0, fmt.Errorf("find server of node %d: no mysqld with a file in %s", n.ID, n.DataDir)
}

// KillServer kills only the server. The agent keeps running.
func (n *Node) KillServer() error {
	pid, err := n.ServerPID()
	if err != nil {
		return err
	}
	n.killed = pid
	return syscall.Kill(pid, syscall.SIGKILL)
}

// KillAll kills the agent and its mysqld at the same moment, and waits until the agent has exited.
func (n *Node) KillAll() error {
	if !n.Running() {
		return nil
	}
	err := n.killProcesses()
	n.healDisk()
	<-n.agent.Exited()
	return err
}

// killProcesses kills the agent and its server, without waiting for them to exit.
func (n *Node) killProcesses() error {
	pid, serverErr := n.ServerPID()
	err := n.signal(syscall.SIGKILL)
	if !n.Running() || errors.Is(err, os.ErrProcessDone) {
		err = nil // it has already exited
	}
	if serverErr == nil {
		err = errors.Join(err, ignoreGone(syscall.Kill(pid, syscall.SIGKILL)))
	}
	return err
}

func ignoreGone(err error) error {
	if errors.Is(err, syscall.ESRCH) {
		return nil
	}
	return err
}

// DumpStacks terminates the agent with SIGQUIT, so that it writes all goroutine stacks to its log. It is
// used to diagnose hangs.
func (n *Node) DumpStacks() error {
	if err := n.Heal(); err != nil {
		return err
	}
	return n.signal(syscall.SIGQUIT)
}

// Pause suspends the agent's process. Its server keeps running.
func (n *Node) Pause() error {
	n.paused = true
	if err := n.signal(syscall.SIGSTOP); err != nil {
		return err
	}
	// The other threads keep running until the one with the signal is scheduled. A blocked disk can prevent that.
	_, err := retry.Within(context.Background(), time.Second, time.Millisecond, func() (bool, error) {
		stat, _ := proc.StatOf(n.PID()) // it fails only if the process has exited
		return stat.Stopped || !n.Running(), nil
	})
	return err
}

// Resume resumes a paused agent.
func (n *Node) Resume() error {
	n.paused = false
	return n.signal(syscall.SIGCONT)
}

// PauseServer suspends the node's mysqld. Its agent keeps running.
func (n *Node) PauseServer() error {
	n.hung = true
	return n.signalServer(syscall.SIGSTOP)
}

// ResumeServer resumes a paused mysqld. It is not an error if the process was killed meanwhile.
func (n *Node) ResumeServer() error {
	n.hung = false
	return ignoreGone(n.signalServer(syscall.SIGCONT))
}

// Heal undoes all faults of the node's processes: it restarts or resumes them, and unblocks their
// disk and log output. Like an init system, it does not repair any data.
func (n *Node) Heal() error {
	n.healDisk()
	n.pipe.release()
	if !n.Running() {
		return n.Start()
	}
	if n.hung {
		n.hung = false
		if pid, err := n.ServerPID(); err == nil { // an error means that mysqld was killed meanwhile
			if err := ignoreGone(syscall.Kill(pid, syscall.SIGCONT)); err != nil {
				return fmt.Errorf("resume server of node %d: %w", n.ID, err)
			}
		}
	}
	if n.paused {
		return n.Resume()
	}
	return nil
}

func (n *Node) signalServer(s syscall.Signal) error {
	pid, err := n.ServerPID()
	if err != nil {
		return err
	}
	return syscall.Kill(pid, s)
}

// Stop stops the agent gracefully with SIGTERM, and waits for it to exit.
func (n *Node) Stop(ctx context.Context) error {
	n.healDisk()
	n.pipe.release()
	if !n.Running() {
		return fmt.Errorf("stop node %d: it is not running", n.ID)
	}
	ctx, cancel := context.WithTimeout(ctx, stopTimeout)
	defer cancel()
	if err := n.agent.Stop(ctx); err != nil {
		return fmt.Errorf("stop node %d: %w\n%s", n.ID, err, n.LogTail())
	}
	return nil
}

// Isolate partitions the node from its peers; its clients still reach it. It requires
// Options.Namespaces.
func (n *Node) Isolate() error { return n.cluster.net.SetPeerLink(n.ID, false) }

// Cut drops the packets from this node to another, in that direction only. It requires
// Options.Namespaces.
func (n *Node) Cut(to *Node) error { return n.cluster.net.SetPath(n.ID, to.ID, false) }

// CutForwarding drops the packets of the sessions that this node forwards to another, until Cluster.Heal is called. It
// requires Options.Namespaces.
func (n *Node) CutForwarding(to *Node) error {
	return n.cluster.net.BlockPort(netlab.Block{From: n.ID, To: to.ID, Port: rwPort})
}

// Uncut undoes Cut.
func (n *Node) Uncut(to *Node) error { return n.cluster.net.SetPath(n.ID, to.ID, true) }

// Rejoin undoes Isolate.
func (n *Node) Rejoin() error { return n.cluster.net.SetPeerLink(n.ID, true) }

// Shape applies latency, a bandwidth limit or packet loss to the node's outgoing and incoming peer
// traffic. Zero Shapes restore the link. It requires Options.Namespaces.
func (n *Node) Shape(out, in netlab.Shape) error { return n.cluster.net.ShapeLink(n.ID, out, in) }

// Listen listens on an address in the node's network namespace. If Options.Namespaces is set, only
// this node can reach the listener.
func (n *Node) Listen(addr string) (ln net.Listener, err error) {
	err = n.InNamespace(func() (err error) {
		ln, err = net.Listen("tcp", addr)
		return err
	})
	return ln, err
}

// InNamespace calls a function in the node's network namespace, if it has one.
func (n *Node) InNamespace(do func() error) error {
	if n.cluster.net == nil {
		return do()
	}
	return n.cluster.net.Within(n.ID, do)
}

// PID returns the process ID of the agent, which must be running.
func (n *Node) PID() int { return n.agent.PID() }
