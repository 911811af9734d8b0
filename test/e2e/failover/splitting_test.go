package failover

import (
	"slices"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/events"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// No client waits for a follower whose mysqld hangs, and the follower restarts it. This hang is
// hard to detect: the follower shows no replication lag, because the test makes no writes, and its
// agent still accepts queries.
func TestHungFollowerIsAvoidedAndRestarted(t *testing.T) {
	testenv.OnlyFull(t)
	fixture.Parallel(t)
	c := fixture.Start(t, drill.Options{Nodes: 2, Split: true})
	fixture.NoError(t, c.Exec(t.Context(), "CREATE DATABASE app", "CREATE TABLE app.t (id INT PRIMARY KEY)"))
	fixture.MustRun(t, t.Context(), c, "config", "set", "read_port.forward", "stale")
	master := fixture.Master(t, c, t.Context())
	db := fixture.OpenAs(t, master.Split, c.User, c.Password)
	read := func() {
		_, err := db.ExecContext(fixture.Timeout(t, 30*time.Second), "SELECT id FROM app.t")
		fixture.NoError(t, err)
	}
	testenv.Eventually(t, "the follower serves a read", func() bool {
		read()
		m, err := master.Self(t.Context())
		return err == nil && m.Split != nil && m.Split.FollowerReads > 0
	})
	follower := fixture.OtherNode(c, master)
	reader, err := fixture.OpenAs(t, follower.RO, c.User, c.Password).Conn(t.Context())
	fixture.NoError(t, err)
	defer reader.Close()
	fixture.NoError(t, follower.PauseServer())
	defer func() { fixture.NoError(t, follower.Heal()) }()
	paused := time.Now()
	waiting := make(chan error, 1)
	go func() {
		_, err := reader.ExecContext(fixture.Timeout(t, 30*time.Second), "SELECT id FROM app.t")
		waiting <- err
	}()
	var longest time.Duration
	testenv.Eventually(t, "the follower reports that its server hangs", func() bool {
		began := time.Now()
		read()
		longest = max(longest, time.Since(began))
		m, err := follower.Self(t.Context())
		return err == nil && m.EngineStalled()
	})
	t.Logf("the slowest read on the splitting port took %v", longest)

	if err := <-waiting; !wire.IsServerError(err) {
		t.Fatalf("the waiting read on the read-only port: %v", err)
	}
	t.Logf("the waiting read had ended %v after the hang began", time.Since(paused))
	checkLoginsAreNotDelayed(t, c, follower)

	testenv.Eventually(t, "the follower reports the restart", func() bool {
		list, err := fixture.Events(t.Context(), c, master)
		return err == nil && slices.ContainsFunc(list, func(e events.Event) bool { return e.Kind == events.HungServerKilled })
	})
	fixture.NoError(t, c.WaitHealthy(fixture.Timeout(t, time.Minute)))
	t.Logf("the follower was healthy %v after the hang began", time.Since(paused))
}

// checkLoginsAreNotDelayed reads through new sessions of a node's read-only port. Only the fastest
// one counts, because a busy machine can delay any of them.
func checkLoginsAreNotDelayed(t *testing.T, c *drill.Cluster, n *drill.Node) {
	var times []time.Duration
	for range 3 {
		began := time.Now()
		_, err := fixture.OpenAs(t, n.RO, c.User, c.Password).ExecContext(fixture.Timeout(t, 30*time.Second), "SELECT id FROM app.t")
		fixture.NoError(t, err)
		times = append(times, time.Since(began))
	}
	t.Logf("the logins took %v", times)
	if slices.Min(times) >= 2*time.Second {
		t.Error("the logins have waited for the hung server")
	}
}
