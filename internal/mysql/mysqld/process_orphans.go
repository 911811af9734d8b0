package mysqld

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"

	"github.com/phxsql/phxsql/internal/platform/retry"
)

// orphanTimeout limits the wait for a killed process to exit. A process that is stuck in the kernel
// on a failed disk can take longer. If the timeout expires, no new server is started.
const orphanTimeout = 15 * time.Second

// closingTimeout limits the wait for an exiting server to close its socket. This separate wait is
// needed because killOrphans cannot see an exiting server: it finds servers by /proc/PID/cmdline,
// which becomes empty before the socket is closed.
const closingTimeout = 3 * time.Second

// ErrSocketTaken is returned if an unrelated process listens on the socket.
var ErrSocketTaken = errors.New("the server's socket is in use by another process (hint: stop that process, or choose another data directory)")

// orphans lists the processes that were started with one of this server's option files. Matching
// the full path in the command line excludes other servers. The pid file is not used, because it
// may be missing or stale.
func (c Config) orphans() ([]int, error) {
	all, err := procfs.AllProcs()
	if err != nil {
		return nil, fmt.Errorf("list processes: %w", err)
	}
	var pids []int
	for _, p := range all {
		if p.PID != os.Getpid() && c.isOurs(p.PID) {
			pids = append(pids, p.PID)
		}
	}
	return pids, nil
}

// isOurs reports whether a process was started with one of this server's option files. It is false
// for a zombie, whose command line is empty. It is also false for another node's server that uses
// the same paths inside a container.
func (c Config) isOurs(pid int) bool {
	p, err := procfs.NewProc(pid)
	if err != nil {
		return false
	}
	args, _ := p.CmdLine() // empty if the process has exited
	named := slices.Contains(args, "--defaults-file="+c.path(cnfName)) ||
		slices.Contains(args, "--defaults-file="+c.path(initCnfName))
	return named && c.sharesDirWith(pid)
}

// sharesDirWith reports whether the given process sees the same directory at c.Dir as this process
// does. If the given process cannot be inspected, the result is true. That is the safe answer,
// because a new server must not start while an old one still uses the data directory.
func (c Config) sharesDirWith(pid int) bool {
	// Resolve the symbolic links in c.Dir before appending it to /proc/PID/root. Otherwise the
	// kernel would resolve an absolute link against the agent's root directory, instead of the root
	// directory of the inspected process.
	dir, err := filepath.EvalSymlinks(c.Dir)
	if err != nil {
		return true
	}
	own, err := os.Stat(dir)
	if err != nil {
		return true
	}
	its, err := os.Stat(filepath.Join("/proc", strconv.Itoa(pid), "root", dir))
	if err != nil {
		return !errors.Is(err, os.ErrNotExist)
	}
	return os.SameFile(own, its)
}

// killOrphans kills servers that an earlier supervisor left behind. The directory lock guarantees
// that no other supervisor is running.
func (c Config) killOrphans(ctx context.Context) error {
	pids, err := c.orphans()
	if err != nil {
		return err
	}
	for _, pid := range pids {
		c.Logger.Warn("orphaned mysqld killed", "pid", pid)
		if err := c.killOrphan(ctx, pid); err != nil {
			return fmt.Errorf("kill orphaned mysqld, pid %d: %w (hint: kill it manually)", pid, err)
		}
	}
	return nil
}

// killOrphan kills a process, and waits until the process has closed its files. It uses a pidfd,
// which is safe against PID reuse and becomes readable only when the process has exited. Polling
// the process's command line in /proc would not suffice, because the command line disappears while
// the socket is still open.
func (c Config) killOrphan(ctx context.Context, pid int) error {
	p, err := os.FindProcess(pid)
	if err != nil {
		return fmt.Errorf("open process: %w", err)
	}
	defer p.Release() //nolint:errcheck // it only closes the pidfd
	if !c.isOurs(pid) {
		return nil
	}
	if err := p.Kill(); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return fmt.Errorf("send signal: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, orphanTimeout)
	defer cancel()
	ended := true
	// There is no pidfd if the process is gone, or before Linux 5.4. Then only clearSocket waits.
	_ = p.WithHandle(func(pidfd uintptr) {
		ended = waitUntil(ctx, func() bool { return hasEnded(pidfd) })
	})
	if !ended {
		return fmt.Errorf("wait for it to exit: %w", ctx.Err())
	}
	return nil
}

// hasEnded polls a pidfd, which becomes readable when the process exits.
func hasEnded(pidfd uintptr) bool {
	n, err := unix.Poll([]unix.PollFd{{Fd: int32(pidfd), Events: unix.POLLIN}}, 0)
	return err == nil && n == 1
}

// clearSocket checks that no process listens on the socket, and removes stale socket and pid files.
// The socket's lock file is removed because the PID in it may have been reused.
func (c Config) clearSocket() error {
	path := c.path(socketName)
	ctx, cancel := context.WithTimeout(context.Background(), closingTimeout)
	defer cancel()
	closed := waitUntil(ctx, func() bool {
		conn, err := net.DialTimeout("unix", path, time.Second)
		if err == nil {
			_ = conn.Close()
		}
		return err != nil
	})
	if !closed {
		return fmt.Errorf("use socket %s: %w", path, ErrSocketTaken)
	}
	for _, p := range []string{path, path + ".lock", c.path(pidName)} {
		if err := os.Remove(p); err != nil && !errors.Is(err, os.ErrNotExist) {
			return fmt.Errorf("remove a stale file: %w", err)
		}
	}
	return nil
}

// waitUntil polls a condition with backoff, until it holds or ctx ends.
func waitUntil(ctx context.Context, cond func() bool) bool {
	backoff := retry.Backoff{Min: 2 * time.Millisecond, Max: 100 * time.Millisecond}
	for !cond() {
		if retry.Sleep(ctx, backoff.Next()) != nil {
			return cond()
		}
	}
	return true
}
