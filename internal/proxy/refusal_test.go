package proxy

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// refusingGuard refuses the next execution once it is armed.
type refusingGuard struct{ armed atomic.Bool }

func (*refusingGuard) Checks(*sqltext.Script, *GuardedSession) bool { return true }

func (g *refusingGuard) Admit(_ context.Context, c *GuardedCommand) (done func(), err error) {
	c.Session.Watched = true
	if c.Executes && g.armed.Swap(false) {
		return nil, new(failure(wire.CodeNotSupported, stateInvalid, "refused"))
	}
	return nil, nil
}

// A server keeps the parameter types of a failed execution, and discards its long data.
func TestRefusedExecutionLeavesStatementAsServerDoes(t *testing.T) {
	guard := new(refusingGuard)
	n := startNodes(t, func(o *Options) { o.Guard = guard })
	for at := range 2 {
		c := n.logIn(t, n.all[at].rw, 0)
		c.query("SELECT @a IS NULL")
		refused := func(id uint32) {
			guard.armed.Store(true)
			if got := c.execute(id, true, "first"); !strings.Contains(got, "refused") {
				t.Fatalf("node %d: got %q, want a refusal", at, got)
			}
		}
		id := c.prepare("SELECT CONCAT(?, '', @a IS NULL)")
		refused(id)
		if got := c.execute(id, false, "x"); got != "x1" {
			t.Errorf("node %d, without types: %q", at, got)
		}
		write(t, c.conn, statementCommand(wire.ComStmtLongData, id, "\x00\x00stale"))
		refused(id)
		if got := c.execute(id, true, "x"); got != "x1" {
			t.Errorf("node %d, after long data: %q", at, got)
		}
	}
}

// After FLUSH TABLES WITH READ LOCK, only a command that reads data needs a complete GTID set.
func TestReadLockIsReleasedWithIncompleteGTIDSet(t *testing.T) {
	var incomplete atomic.Bool
	n, server := masterNode(t, func(o *Options) {
		realMysqld(t).withTracking(t, o)
		o.AwaitCompleteGTIDSet = func(context.Context) error {
			if incomplete.Load() {
				return errors.New("the set has gaps")
			}
			return nil
		}
	})
	server.exec(t, "GRANT RELOAD ON *.* TO blank@localhost")
	defer server.exec(t, "REVOKE RELOAD ON *.* FROM blank@localhost")
	conn, err := openDB(t, n.ro, "blank", nil).Conn(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	statement, err := conn.PrepareContext(t.Context(), "DO 1")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := conn.ExecContext(t.Context(), "FLUSH TABLES k WITH READ LOCK"); err != nil {
		t.Fatal(err)
	}
	incomplete.Store(true)
	if err := errors.Join(statement.Close(), conn.PingContext(t.Context())); err != nil {
		t.Errorf("COM_STMT_CLOSE and COM_PING: %v", err)
	}
	if _, err := conn.ExecContext(t.Context(), "SELECT v FROM k"); !wire.HasCode(err, wire.CodeQueryTimeout) {
		t.Errorf("a read: %v", err)
	}
	if _, err := conn.ExecContext(t.Context(), "UNLOCK TABLES"); err != nil {
		t.Errorf("UNLOCK TABLES: %v", err)
	}
}

func TestClientsAreRefusedUntilTheReasonIsWithdrawn(t *testing.T) {
	n, f := fakeMaster(t, nil)
	n.RefuseClients("a setting cannot be enforced")
	for _, addr := range []string{n.rw, n.ro} {
		if _, got := readPacket(t, dial(t, addr)); !bytes.Contains(got, []byte("a setting cannot be enforced")) {
			t.Errorf("got %q", got)
		}
	}
	n.RefuseClients("")
	f.logIn(t, n.rw)
}
