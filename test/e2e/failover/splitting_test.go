package failover

import (
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// Reads on the splitting port must not wait for a follower whose mysqld hangs. This hang is hard to
// detect: the follower shows no replication lag, because the test makes no writes, and its agent
// still accepts queries.
func TestSplittingPortDoesNotWaitForHungFollower(t *testing.T) {
	testenv.OnlyFull(t)
	fixture.Parallel(t)
	c := fixture.Start(t, drill.Options{Nodes: 2, Split: true})
	fixture.NoError(t, c.Exec(t.Context(), "CREATE DATABASE app", "CREATE TABLE app.t (id INT PRIMARY KEY)"))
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
	fixture.NoError(t, follower.PauseServer())
	defer func() { fixture.NoError(t, follower.ResumeServer()) }()
	var longest time.Duration
	testenv.Eventually(t, "the follower reports that its server hangs", func() bool {
		began := time.Now()
		read()
		longest = max(longest, time.Since(began))
		m, err := follower.Self(t.Context())
		return err == nil && m.EngineStalled()
	})
	t.Logf("the slowest read took %v", longest)
}
