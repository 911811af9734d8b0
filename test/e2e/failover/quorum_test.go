package failover

import (
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// TestNoAcknowledgementWithoutQuorum kills both followers, and checks that a commit waits until a
// follower returns. By default, MySQL falls back to asynchronous replication after ten seconds; the
// commit must keep waiting beyond that time. The lease is longer than ten seconds, so that the node
// remains the master during the wait.
func TestNoAcknowledgementWithoutQuorum(t *testing.T) {
	fixture.Parallel(t)
	c := fixture.Start(t, drill.Options{Extra: fixture.LongLease})
	ctx := fixture.Timeout(t, 3*time.Minute)
	if err := c.Exec(ctx, "CREATE DATABASE quorum", "CREATE TABLE quorum.t (id INT PRIMARY KEY)"); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Run(ctx, "config", "set", "consensus.lease", "30s"); err != nil {
		t.Fatal(err)
	}
	awaitLease(t, c, 25*time.Second, 30*time.Second)
	m := fixture.Master(t, c, ctx)
	if err := fixture.ForOtherNodes(c, m, (*drill.Node).KillAll); err != nil {
		t.Fatal(err)
	}
	db, err := c.Open(m.RW, "quorum")
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	answer := make(chan error, 1)
	go func() {
		_, err := db.ExecContext(ctx, "INSERT INTO t VALUES (1)")
		answer <- err
	}()
	select {
	case err := <-answer:
		t.Fatalf("the commit returned without a quorum: %v", err)
	case <-time.After(11 * time.Second):
	}
	if err := fixture.CheckValue(c, m, "SELECT COUNT(*) FROM quorum.t", "0"); err != nil {
		t.Errorf("while the commit waits: %v", err)
	}
	if err := fixture.ForOtherNodes(c, m, (*drill.Node).Start); err != nil {
		t.Fatal(err)
	}
	if err := <-answer; err != nil {
		t.Fatalf("the commit failed after the quorum returned: %v", err)
	}
	fixture.RequireConverged(t, c)
	if err := fixture.CheckValue(c, fixture.OtherNode(c, m), "SELECT COUNT(*) FROM quorum.t", "1"); err != nil {
		t.Error(err)
	}
	t.Run("a search says that its log may be stale", func(t *testing.T) {
		follower := fixture.OtherNode(c, m)
		search := func(wantNote bool) {
			out := fixture.MustRun(t, ctx, c, "log", "find", "--table", "quorum.t", "--limit", "1", "--addr", follower.Admin, "-o", "json")
			if !strings.Contains(out, "quorum.t") || strings.Contains(out, "may be missing") != wantNote {
				t.Errorf("want a note: %t; got:\n%s", wantNote, out)
			}
		}
		search(false)
		if err := fixture.ForOtherNodes(c, follower, (*drill.Node).KillAll); err != nil {
			t.Fatal(err)
		}
		search(true)
	})
}
