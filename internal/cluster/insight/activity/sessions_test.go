package activity

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/clients/sessions"
	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/diagnostics"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
)

// contended creates lock contention on a real server. Each of its sessions runs a list of
// statements, and the last statement may block.
type contended struct {
	t     *testing.T
	db    *sql.DB
	cache *sessionCache
	ids   []uint32
	wg    sync.WaitGroup
	read  time.Time
}

func (c *contended) start(statements ...string) (id uint32) {
	conn, err := c.db.Conn(c.t.Context())
	if err == nil {
		err = conn.QueryRowContext(c.t.Context(), "SELECT CONNECTION_ID()").Scan(&id)
	}
	for _, s := range statements[:len(statements)-1] {
		if err == nil {
			_, err = conn.ExecContext(c.t.Context(), s)
		}
	}
	if err != nil {
		c.t.Fatal(err)
	}
	c.ids = append(c.ids, id)
	c.wg.Go(func() { conn.ExecContext(c.t.Context(), statements[len(statements)-1]) })
	return id
}

// await returns the session list once the given number of sessions are waiting for locks.
func (c *contended) await(waiting int) (list api.ActiveSessions) {
	c.t.Helper()
	testenv.EventuallyNil(c.t, "waiting sessions", func() (err error) {
		if time.Since(c.read) < 150*time.Millisecond { // wait, because MySQL does not refresh INNODB_TRX if the table is read too often
			return fmt.Errorf("%+v", list)
		}
		list, err = c.cache.read(c.t.Context())
		c.read = time.Now()
		if err != nil || list.Waiting != waiting {
			return fmt.Errorf("%+v: %w", list, err)
		}
		return nil
	})
	return list
}

func (c *contended) end() {
	for _, id := range slices.Backward(c.ids) {
		if err := c.cache.server.End(c.t.Context(), uint64(id)); err != nil {
			c.t.Fatal(err)
		}
	}
	c.wg.Wait()
	c.ids = nil
	c.await(0)
}

// Each scenario includes an unrelated session that holds a compatible lock. That session must not
// be reported as a blocker.
func TestBlockingSessionsAreIdentifiedOnRealServer(t *testing.T) {
	testenv.OnlyFull(t)
	s := mysqltest.Start(t, mysqltest.Options{Args: []string{"--performance-schema=ON", "--max-connections=400", "--innodb-lock-wait-timeout=600"}})
	s.Exec(t, "CREATE DATABASE d", "CREATE TABLE d.t (id INT PRIMARY KEY, n INT)", "INSERT INTO d.t VALUES (1, 1), (2, 2)")
	db, err := s.Open("")
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	own, err := s.Open("interpolateParams=true")
	if err != nil {
		t.Fatal(err)
	}
	defer own.Close()
	c := &contended{t: t, db: db}
	c.cache = &sessionCache{self: 1, server: &diagnostics.Queries{Sessions: sqladmin.SessionsOf(own)}, local: func(context.Context) sessions.Local {
		all := map[uint32]sessions.Connection{}
		for _, id := range c.ids {
			all[id] = sessions.Connection{Server: 1, ID: id}
		}
		return sessions.Local{Clients: all}
	}}
	const update = "UPDATE d.t SET n = 5 WHERE id = 1"
	for _, x := range []struct{ lock, hold, bystander, wait string }{
		{"row", update, "UPDATE d.t SET n = 5 WHERE id = 2", update},
		{"row", update, "DO 1", update + " AND '😀' <> '" + strings.Repeat("x", 200) + "'"},
		{"row", "INSERT INTO d.t VALUES (3, 3)", update, "INSERT INTO d.t VALUES (3, 4)"},
		{"row", "SELECT * FROM d.t WHERE id = 1 FOR SHARE", "SELECT * FROM d.t", update},
		{"metadata", "SELECT * FROM d.t", "DO 1", "ALTER TABLE d.t ADD c INT"},
		{"metadata", "LOCK TABLES d.t READ", "SELECT * FROM d.t", update},
		{"metadata", update, "SELECT * FROM d.t", "LOCK TABLES d.t READ"},
		{"metadata", "LOCK TABLES d.t WRITE", "DO 1", "SELECT * FROM d.t"},
		{"global", "FLUSH TABLES WITH READ LOCK", "SELECT * FROM d.t", update},
		{"user", "DO GET_LOCK('a', 0)", "DO GET_LOCK('b', 0)", "DO GET_LOCK('a', 600)"},
	} {
		holder := c.start("BEGIN", x.hold, "DO 1")
		c.start("BEGIN", x.bystander, "DO 1")
		waiter := c.start(x.wait)
		list := c.await(1).Sessions
		if first, second := list[0], list[1]; first.ID != holder || first.Blocks != 1 || second.ID != waiter || second.Lock != x.lock ||
			!slices.Equal(second.BlockedBy, []uint32{holder}) || string(second.Statement) != x.wait {
			t.Errorf("%+v: %+v", x, list)
		}
		c.end()
	}

	checkRootBlockers(c)
	checkDeadlock(c)

	// An ALTER TABLE waits for a first reader, and a second reader queues behind the ALTER. The
	// ALTER blocks the second reader, but the root cause is the first reader.
	reader := c.start("BEGIN", "SELECT * FROM d.t", "DO 'last'")
	alter := c.start("ALTER TABLE d.t ADD c INT")
	c.await(1)
	c.start("SELECT * FROM d.t")
	if list := c.await(2).Sessions; list[0].ID != reader || list[0].Statement != "DO 'last'" || list[0].Normalized != "DO ?" || list[0].Transaction == nil ||
		list[1].ID != alter || list[1].Object != "d.t" || !slices.Equal(list[2].BlockedBy, []uint32{alter}) {
		t.Errorf("%+v", list)
	}
	c.end()

	// All sessions that wait for one row are blocked by the session that holds the row lock. The
	// holder is listed first, even if more than diagnostics.MaxRowWaits sessions wait.
	holder := c.start("BEGIN", update, "DO 1")
	for _, waiting := range []int{20, diagnostics.MaxRowWaits + 1} {
		for len(c.ids) <= waiting {
			c.start(update)
		}
		list := c.await(waiting)
		if p := c.blame(waiting); !strings.Contains(p.Reason, fmt.Sprintf("session 1:%d ", holder)) {
			t.Errorf("%d waiting: %+v", waiting, p)
		}
		if first, many := list.Sessions[0], waiting > diagnostics.MaxRowWaits; first.ID != holder ||
			first.Suspect != many || (!many && first.Blocks != waiting) || many == (list.Incomplete == nil) {
			t.Errorf("%d waiting: %+v, %q", waiting, first, list.Incomplete)
		}
	}
	c.end()

	// MySQL fails to produce its own process list while a running statement contains a 4-byte
	// character. Sessions must still be listed.
	c.start("DO GET_LOCK('a', 0)", "DO 1")
	waiter := c.start("DO GET_LOCK('a', 600), '😀'")
	c.await(1)
	if all, err := c.cache.server.Processes(t.Context()); err != nil || all[waiter].State != "User lock" || all[waiter].User != "root" {
		t.Errorf("%+v, %v", all[waiter], err)
	}
	var n int
	c.cache.server.Disconnect = func(uint32, string) { n++ }
	if err := c.cache.server.EndLockWaiters(t.Context(), 0); n != 0 || err != nil {
		t.Errorf("%d sessions were ended without replication: %v", n, err)
	}
	c.end()

	// A statement that was prepared with the binary protocol must be counted once, in every MySQL
	// release.
	if _, err := db.ExecContext(t.Context(), "SELECT id FROM d.t, (SELECT 1 UNION SELECT ?) u LIMIT 3", 2); err != nil {
		t.Fatal(err)
	}
	testenv.EventuallyNil(t, "the prepared statement", func() error {
		digests, err := c.cache.server.Digests(t.Context(), time.Hour)
		if digests = slices.DeleteFunc(digests, func(d diagnostics.Digest) bool {
			return d.Count != 1 || d.RowsSent != 3 || !strings.HasPrefix(d.Text, "EXECUTE")
		}); len(digests) != 1 {
			return fmt.Errorf("%+v: %w", digests, err)
		}
		return nil
	})
}
