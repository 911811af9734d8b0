package rebuild

import (
	"context"
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
)

// fakeAccount rejects changes before the time from.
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
		conns[0].Close() // counts once
		time.Sleep(2 * lockAfter)
		if lock(); !server.open {
			t.Error("locked during a copy")
		}
		conns[1].Close()
		time.Sleep(lockAfter / 2)
		if lock(); !server.open {
			t.Error("locked while a clone may resume")
		}
		time.Sleep(lockAfter)
		if lock(); server.open {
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
