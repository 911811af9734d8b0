package rebuild

import (
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
)

// fakeAccount is a fake clone account. It rejects changes until a time that the test sets.
type fakeAccount struct {
	open bool
	from time.Time
}

func (f *fakeAccount) CopiesAllowed() bool { return f.open }

func (f *fakeAccount) AllowCopies(_ context.Context, on bool) error {
	if time.Now().Before(f.from) {
		return sqladmin.ErrBusy
	}
	f.open = on
	return nil
}

// The account stays unlocked while a clone is connected or may resume after a disconnect.
func TestCloneAccountIsLockedWhenIdle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := &fakeAccount{from: time.Now().Add(time.Second)}
		kept := 0
		a := account{server: server, keep: func() (func(), bool) { kept++; return func() { kept-- }, true }}
		dial := func() (net.Conn, error) {
			if !server.open {
				t.Error("dialed with a locked account")
			}
			c, _ := net.Pipe()
			return c, nil
		}
		lock := func() {
			t.Helper()
			if err := a.lockUnused(t.Context()); err != nil {
				t.Error(err)
			}
		}
		var conns []net.Conn
		for range 2 {
			c, err := a.use(t.Context(), dial)
			if err != nil {
				t.Fatal(err)
			}
			conns = append(conns, c)
		}
		time.Sleep(2 * lockAfter)
		conns[0].Close()
		conns[0].Close() // closing a connection twice counts only once
		time.Sleep(2 * lockAfter)
		lock()
		if !server.open {
			t.Error("locked during a copy")
		}
		conns[1].Close()
		time.Sleep(lockAfter / 2)
		lock()
		if !server.open {
			t.Error("locked while a clone may resume")
		}
		time.Sleep(lockAfter)
		lock()
		if server.open {
			t.Error("not locked after the copies")
		}
		server.from = time.Now().Add(time.Hour)
		if _, err := a.use(t.Context(), dial); !errors.Is(err, sqladmin.ErrBusy) {
			t.Errorf("an account that cannot be unlocked: %v", err)
		}
		if kept != 0 {
			t.Errorf("the role is kept %d times", kept)
		}
	})
}

// A donor ends a clone when all of the clone's connections are idle. The clone continues as long as
// any connection carries data.
func TestDonorAbortsStalledClone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := account{server: &fakeAccount{}, keep: func() (func(), bool) { return func() {}, true }}
		var forwarding sync.WaitGroup
		connect := func() (mysqld net.Conn) {
			local, mysqld := net.Pipe()
			c, err := a.use(t.Context(), func() (net.Conn, error) { return local, nil })
			if err != nil {
				t.Fatal(err)
			}
			admin, recipient := net.Pipe()
			forwarding.Go(func() { _ = api.Pipe(admin, c, nil) })
			forwarding.Go(func() { _, _ = io.Copy(io.Discard, recipient) })
			return mysqld
		}
		data := connect()
		connect() // the connection for acknowledgments, which stays silent
		for range 3 {
			time.Sleep(abandonedAfter * 2 / 3)
			if n := a.closeAbandoned(); n != 0 {
				t.Errorf("%d connections of a running clone were closed", n)
			}
			if _, err := io.WriteString(data, "page"); err != nil {
				t.Error(err)
			}
			synctest.Wait()
			a.closeAbandoned()
		}
		time.Sleep(abandonedAfter)
		if n := a.closeAbandoned(); n != 2 || a.streams.Load() != 0 {
			t.Errorf("%d silent connections were closed, and %d remain", n, a.streams.Load())
		}
		forwarding.Wait()
	})
}
