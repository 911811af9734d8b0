package activity

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/diagnostics"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
)

// queue returns a sample in which sessions have been waiting for a minute behind a transaction of the given age.
func queue(lock string, root uint32, age int64, waiters uint32) lockSample {
	s := lockSample{processes: map[uint32]sqladmin.Process{}}
	s.Waits, s.Transactions = map[uint32]diagnostics.LockWait{}, map[uint32]int64{root: age}
	s.Holders = []uint32{root}
	for id := range waiters {
		s.Waits[1000+id] = diagnostics.LockWait{Lock: lock, Blockers: []uint32{root}}
		s.processes[1000+id] = sqladmin.Process{Seconds: 60}
	}
	return s
}

func TestOnlyLastingBlockersAreReported(t *testing.T) {
	const row, never = diagnostics.RowLock, -1
	unattributed := func(s lockSample) lockSample {
		for id, w := range s.Waits {
			s.Waits[id] = diagnostics.LockWait{Lock: w.Lock}
		}
		return s
	}
	for name, c := range map[string]struct {
		sample func(second int64) lockSample
		want   int64
	}{
		"idle transaction":      {func(s int64) lockSample { return queue(row, 1, 100+s, 3) }, 10},
		"one waiter":            {func(s int64) lockSample { return queue(row, 1, 100+s, 1) }, 30},
		"waiters retry":         {func(s int64) lockSample { return queue(row, 1, 100+s, uint32(s%4*2)) }, 14},
		"too many to attribute": {func(s int64) lockSample { return unattributed(queue(row, 1, 100+s, 400)) }, 10},
		"no Performance Schema": {func(int64) lockSample { return unattributed(queue(diagnostics.MetadataLock, 1, 0, 5)) }, 10},
		"hot row":               {func(s int64) lockSample { return queue(row, uint32(1+s), 60, 200) }, never},
		"very hot row":          {func(s int64) lockSample { return unattributed(queue(row, uint32(1+s), 60, 400)) }, never},
		"batch job":             {func(s int64) lockSample { return queue(row, 1, s%8, 20) }, never},
		"leader election":       {func(s int64) lockSample { return queue(diagnostics.UserLock, 1, s, 20) }, never},
		"same session at each sample": {func(s int64) lockSample {
			x := queue(row, 1, 60, 20)
			x.TransactionIDs = map[uint32]uint64{1: uint64(1 + s)}
			return x
		}, never},
		"sessions take turns": {func(s int64) lockSample {
			root := uint32(1000 + s%6)
			x := queue(diagnostics.MetadataLock, root, 0, 20)
			delete(x.Waits, root)
			return x
		}, never},
	} {
		b, got := blockers{}, int64(never)
		for second := int64(0); second < 120 && got == never; second += 2 {
			s := c.sample(second)
			s.at = time.Unix(second, 0)
			if len(b.observe(s)) > 0 {
				got = second
			}
		}
		if got != c.want {
			t.Errorf("%s: reported after %d s, want %d", name, got, c.want)
		}
	}
}

// blame returns the only pile-up on the server, once it has the given size.
func (c *contended) blame(waiting int) (found api.Problem) {
	c.t.Helper()
	testenv.EventuallyNil(c.t, "one pile-up", func() error {
		c.await(waiting)
		processes, err := c.cache.server.States(c.t.Context())
		if err != nil {
			return err
		}
		locks, err := c.cache.server.Contention(c.t.Context(), processes)
		s := lockSample{processes: processes, Contention: locks}
		all := s.pileUps(nil)
		if err != nil || len(all) != 1 || len(all[0].waiters) != waiting {
			return fmt.Errorf("%+v: %w", all, err)
		}
		found = s.report(all[0], c.cache.local(c.t.Context()).Clients)
		return nil
	})
	return found
}

// checkRootBlockers verifies each accusation: ending the named session must release all waiters.
func checkRootBlockers(c *contended) {
	const update, alter = "UPDATE d.t SET n = n + 1 WHERE id = 1", "ALTER TABLE d.t COMMENT 'x'"
	for _, x := range []struct{ holds, waiters []string }{
		{[]string{"BEGIN", update, "DO 1"}, []string{update, update}},
		{[]string{"BEGIN", "SELECT * FROM d.t", "DO 1"}, []string{alter, update, "SELECT * FROM d.t"}},
		{[]string{"BEGIN", update, "DO 1"}, []string{update, alter, update}},
		{[]string{"LOCK TABLES d.t READ", "DO 1"}, []string{update, update}},
		{[]string{"FLUSH TABLES WITH READ LOCK", "DO 1"}, []string{update, alter}},
		{[]string{"LOCK INSTANCE FOR BACKUP", "DO 1"}, []string{alter}},
		{[]string{"SELECT SLEEP(600) FROM d.t"}, []string{"FLUSH TABLES", update}},
	} {
		c.start("BEGIN", "SELECT 1 FROM mysql.user", "DO 1") // an older bystander
		root := c.start(x.holds...)
		testenv.Eventually(c.t, "the blocker", func() bool {
			all, _ := c.cache.server.Processes(c.t.Context())
			return len(x.holds) > 1 || all[root].State == "User sleep"
		})
		for i, statement := range x.waiters {
			c.start(statement)
			c.await(i + 1)
		}
		p := c.blame(len(x.waiters))
		first := c.await(len(x.waiters)).Sessions[0]
		if !strings.Contains(p.Hint, fmt.Sprintf("end it with 'phxsql session end 1:%d'", root)) || first.ID != root || first.Blocks != len(x.waiters) {
			c.t.Errorf("%q: %+v, %+v", x, p, first)
		}
		if err := c.cache.server.End(c.t.Context(), uint64(root)); err != nil {
			c.t.Fatal(err)
		}
		c.wg.Wait()
		c.end()
	}
	c.start("XA START 'x'", update, "XA END 'x'", "XA PREPARE 'x'", "DO 1")
	c.start(update)
	if p := c.blame(1); !strings.Contains(p.Hint, "XA RECOVER") {
		c.t.Errorf("%+v", p)
	}
	c.start("XA ROLLBACK 'x'", "DO 1")
	c.end()
}

func checkDeadlock(c *contended) {
	w := lockWatcher{self: 1, server: c.cache.server, local: c.cache.local, isMaster: func() bool { return true }, log: slog.New(slog.DiscardHandler)}
	if err := w.measure(c.t.Context(), time.Now()); err != nil {
		c.t.Fatal(err)
	}
	const first, second = "UPDATE d.t SET n = 0 WHERE id = 1", "UPDATE d.t\nSET n = 0 WHERE id = 2 AND '😀' <> ''"
	tx, err := c.db.BeginTx(c.t.Context(), nil)
	if err == nil {
		_, err = tx.Exec(first)
	}
	if err != nil {
		c.t.Fatal(err)
	}
	other := c.start("BEGIN", second, first)
	c.await(1)
	_, lost := tx.Exec(second)
	tx.Rollback()
	c.end()
	if err := w.measure(c.t.Context(), time.Now()); err != nil {
		c.t.Fatal(err)
	}
	want := api.DeadlockTransaction{Connection: other, Statement: first, RolledBack: lost == nil}
	if d := w.deadlock.Load(); d == nil || len(d.Transactions) != 2 || !slices.Contains(d.Transactions, want) || w.current().deadlocks != 1 {
		c.t.Errorf("got %+v, want %+v", d, want)
	}
}
