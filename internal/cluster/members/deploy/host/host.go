// Package host holds the operations that 'phxsql deploy' runs on each host, as root. It decides
// nothing: package deploy makes the plan from what Inspect and Check report.
//
// Inspect, Check and Reach change nothing. Every other operation can be interrupted and repeated.
package host

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/members/deploy/link"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/paxos"
)

// None is the argument or result of an operation that has none.
type None struct{}

// The operations.
const (
	// Lock excludes other deployments from the host until the link ends. Its argument identifies the
	// deployment.
	Lock link.Operation[string, None] = "lock"
	// Inspect describes the node that the host has, if any.
	Inspect link.Operation[None, Facts] = "inspect"
	// Clock returns the host's time.
	Clock link.Operation[None, time.Time] = "clock"
	// Check reports what prevents a node on the host, and opens its ports for Reach.
	Check link.Operation[Needs, Verdict] = "check"
	// Reach connects to ports of other hosts, and reports those that it cannot reach.
	Reach link.Operation[[]Port, []string] = "reach"

	// InstallProgram installs this program, or the package in the input.
	InstallProgram link.Operation[Program, None] = "install-program"
	// InstallFiles writes files that the configuration refers to.
	InstallFiles link.Operation[Files, None] = "install-files"
	// SetUp runs 'phxsql setup', with the tarball of MySQL in the input. It returns the node's ID.
	SetUp link.Operation[Setup, paxos.NodeID] = "setup"
	// ReadSecret returns the cluster secret.
	ReadSecret link.Operation[None, string] = "read-secret"
	// PackEngine writes the MySQL installation in a directory to the output, as a tarball.
	PackEngine link.Operation[string, None] = "pack-engine"
	// AdoptDirectory gives an empty directory to the service user.
	AdoptDirectory link.Operation[string, None] = "adopt-directory"

	// Status returns the node's view of the cluster.
	Status link.Operation[None, api.Status] = "status"
	// Init creates the cluster and its first account. If both exist, the result is empty.
	Init link.Operation[api.InitRequest, api.InitResult] = "init"
	// AwaitJoin returns when the host's node has its role.
	AwaitJoin link.Operation[Setup, None] = "await-join"
	// CreateToken creates a join token or an admin API token.
	CreateToken link.Operation[api.TokenRequest, api.TokenResult] = "create-token"
	// ListTokens lists the cluster's tokens.
	ListTokens link.Operation[None, api.TokenList] = "list-tokens"
	// ChangeSettings changes cluster-wide settings.
	ChangeSettings link.Operation[map[string]string, None] = "change-settings"
	// Restart restarts in turn the members that do not run the given release.
	Restart link.Operation[string, None] = "restart"
)

// Commands holds the parts of other commands that the operations use.
type Commands struct {
	// Connect returns a client for the host's node.
	Connect func() (*api.Client, error)
	// Init creates a cluster, and prints its progress.
	Init func(ctx context.Context, w io.Writer, c *api.Client, req api.InitRequest) (api.InitResult, error)
	// AwaitJoin prints the progress of a joining node until it has its role.
	AwaitJoin func(ctx context.Context, w io.Writer, c *api.Client, id paxos.NodeID, role, replaces string) error
}

// server is the state of the operations during one link.
type server struct {
	Commands
	lock      *os.File
	listeners []net.Listener // opened by Check, and closed by SetUp
}

// Serve runs the operations that arrive on r.
func Serve(ctx context.Context, r io.Reader, w io.Writer, c Commands) {
	s := &server{Commands: c}
	h := link.Handlers{}
	Lock.Handle(h, s.takeLock)
	Inspect.Handle(h, s.inspect)
	Clock.Handle(h, func(context.Context, None, link.Streams) (time.Time, error) { return time.Now(), nil })
	Check.Handle(h, s.check)
	Reach.Handle(h, reach)
	InstallProgram.Handle(h, installProgram)
	InstallFiles.Handle(h, installFiles)
	SetUp.Handle(h, s.setUp)
	ReadSecret.Handle(h, readSecret)
	PackEngine.Handle(h, packEngine)
	AdoptDirectory.Handle(h, adoptDirectory)
	s.handleCluster(h)
	link.Serve(ctx, r, w, h)
}

const (
	lockFile     = "/run/phxsql-deploy.lock"
	pollInterval = 200 * time.Millisecond
)

// takeLock waits long enough for the program of a failed client to end.
func (s *server) takeLock(ctx context.Context, deployment string, streams link.Streams) (None, error) {
	f, err := os.OpenFile(lockFile, os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return None{}, fmt.Errorf("lock the host: %w", err)
	}
	s.lock = f
	reported := false
	locked, err := retry.Within(ctx, link.SilenceLimit+15*time.Second, pollInterval, func() (bool, error) {
		err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB)
		if !errors.Is(err, unix.EWOULDBLOCK) {
			return true, err
		}
		if holder, _ := os.ReadFile(lockFile); string(holder) == deployment {
			return false, hint.Add(errors.New("it is the same machine as another listed host"), "list each machine once")
		}
		if !reported {
			fmt.Fprintln(streams.Progress, "waiting for another 'phxsql deploy' to end")
			reported = true
		}
		return false, nil
	})
	if err != nil {
		return None{}, err
	}
	if !locked {
		return None{}, hint.Add(errors.New("another 'phxsql deploy' is working on it"), "repeat the command when that has ended")
	}
	return None{}, os.WriteFile(lockFile, []byte(deployment), 0o600)
}
