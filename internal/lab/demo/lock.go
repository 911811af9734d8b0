package demo

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/phxsql/phxsql/internal/platform/hint"
)

const lockName = "lock"

// lock is the file lock that is held by the process that runs the demo's nodes. The kernel releases
// the lock when that process exits, even after a crash.
type lock struct{ f *os.File }

// takeLock creates the directory if needed, takes the lock, and writes the process ID to the lock
// file.
func (l Layout) takeLock() (*lock, error) {
	if err := os.MkdirAll(l.Dir, 0o700); err != nil {
		return nil, fmt.Errorf("create demo directory: %w", err)
	}
	f, err := os.OpenFile(l.path(lockName), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, fmt.Errorf("open demo lock: %w", err)
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		_ = f.Close()
		if errors.Is(err, unix.EWOULDBLOCK) {
			return nil, hint.Add(fmt.Errorf("the demo in %s is already running (pid %d)", l.Dir, l.runner()),
				"stop it with 'phxsql demo stop --dir "+l.Dir+"', or use another --dir and --base-port")
		}
		return nil, fmt.Errorf("lock demo: %w", err)
	}
	if err = f.Truncate(0); err == nil {
		_, err = f.WriteAt([]byte(strconv.Itoa(os.Getpid())+"\n"), 0)
	}
	if err != nil {
		_ = f.Close()
		return nil, fmt.Errorf("write demo lock: %w", err)
	}
	return &lock{f}, nil
}

func (k *lock) release() { _ = k.f.Close() }

// runner returns the ID of the process that holds or last held the lock, or 0.
func (l Layout) runner() int {
	b, err := os.ReadFile(l.path(lockName))
	if err != nil {
		return 0
	}
	n, err := strconv.Atoi(strings.TrimSpace(string(b)))
	if err != nil {
		return 0
	}
	return n
}

// Running returns the ID of the process that runs the demo. The second result is false if the demo
// is not running.
func (l Layout) Running() (pid int, ok bool, err error) {
	f, err := os.Open(l.path(lockName))
	if errors.Is(err, fs.ErrNotExist) {
		return 0, false, nil
	}
	if err != nil {
		return 0, false, fmt.Errorf("open demo lock: %w", err)
	}
	defer f.Close()
	switch err := unix.Flock(int(f.Fd()), unix.LOCK_SH|unix.LOCK_NB); {
	case err == nil:
		return 0, false, nil
	case errors.Is(err, unix.EWOULDBLOCK):
		return l.runner(), true, nil
	default:
		return 0, false, fmt.Errorf("check demo lock: %w", err)
	}
}

// Stop stops a running demo and waits until all of its nodes have exited. It reports whether the
// demo was running.
func (l Layout) Stop(ctx context.Context) (bool, error) {
	pid, running, err := l.Running()
	if err != nil || !running {
		return false, err
	}
	if pid <= 1 {
		return true, hint.Add(errors.New("the demo is still starting"), "try again in a moment")
	}
	if err := unix.Kill(pid, unix.SIGTERM); err != nil && !errors.Is(err, unix.ESRCH) {
		return true, fmt.Errorf("stop demo: signal process %d: %w", pid, err)
	}
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for {
		if _, running, err = l.Running(); err != nil || !running {
			return true, err
		}
		select {
		case <-ctx.Done():
			return true, fmt.Errorf("stop demo: process %d has not exited: %w", pid, ctx.Err())
		case <-tick.C:
		}
	}
}

// Clean removes a stopped demo and all of its data.
func Clean(dir string) error {
	l, err := Load(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return hint.Add(errors.New("there is no demo in "+dir), "specify its directory with --dir")
	}
	if err != nil {
		return err
	}
	pid, running, err := l.Running()
	if err != nil {
		return err
	}
	if running {
		return hint.Add(fmt.Errorf("the demo in %s is running (pid %d)", dir, pid), "stop it first: phxsql demo stop --dir "+dir)
	}
	if err := os.RemoveAll(l.Dir); err != nil {
		return fmt.Errorf("remove demo: %w", err)
	}
	return nil
}
