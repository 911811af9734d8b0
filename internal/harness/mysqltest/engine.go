// Package mysqltest starts standalone MySQL servers for tests and test programs.
//
// Initializing a data directory takes seconds, so each server gets a copy of a template. Templates
// are kept in phxsql/test-templates in the user's cache directory, which can be deleted whenever no
// test is running. A server never outlives the process that started it.
//
// The subpackage managed starts servers under the supervision of package mysqld, as on a cluster
// node. It is a separate package so that the tests of mysqld can import mysqltest.
package mysqltest

import (
	"context"
	"os"
	"os/exec"
	"runtime"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/install"
)

const (
	// fetchTimeout limits the download of MySQL.
	fetchTimeout = 10 * time.Minute
	// startTimeout limits one initialization or one start of a server.
	startTimeout = 3 * time.Minute
)

var ensureEngine = sync.OnceValues(func() (install.Install, error) {
	ctx, cancel := context.WithTimeout(context.Background(), fetchTimeout)
	defer cancel()
	return install.Ensure(ctx, install.Options{})
})

// Engine finds or downloads MySQL, and fails the test if neither succeeds. It skips the test in the
// short suite.
func Engine(t testing.TB) install.Install {
	t.Helper()
	testenv.NotShort(t)
	engine, err := ensureEngine()
	if err != nil {
		t.Fatal(err)
	}
	return engine
}

// Dir is like t.TempDir, but the path is short enough to hold a Unix socket.
func Dir(t testing.TB) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "phx")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	return dir
}

// process is one run of mysqld.
type process struct {
	cmd    *exec.Cmd
	exited chan struct{}
	err    error // the result of the process; valid once the exited channel is closed
}

// spawn starts cmd as a child process that cannot outlive this process. It uses Linux's
// parent-death signal to kill the child. The kernel sends that signal as soon as the thread that
// forked the child ends, even if this process continues. To keep that thread alive, a goroutine
// stays locked to it until the child has exited.
func spawn(cmd *exec.Cmd, wrap func(*exec.Cmd) func()) (*process, error) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if wrap != nil {
		defer wrap(cmd)()
	}
	p := &process{cmd: cmd, exited: make(chan struct{})}
	started := make(chan error)
	go func() {
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		err := cmd.Start()
		started <- err
		if err == nil {
			p.err = cmd.Wait()
			close(p.exited)
		}
	}()
	if err := <-started; err != nil {
		return nil, err
	}
	return p, nil
}
