package failover

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// setReaderDelay sets replication.max_reader_delay until reset is called.
func setReaderDelay(t *testing.T, ctx context.Context, c *drill.Cluster, delay string) (reset func()) {
	t.Helper()
	fixture.MustRun(t, ctx, c, "config", "set", "replication.max_reader_delay", delay)
	return func() { fixture.MustRun(t, ctx, c, "config", "unset", "replication.max_reader_delay") }
}

// blockingReadersAreToldWhy blocks a follower with an idle session and with a running query.
func blockingReadersAreToldWhy(t *testing.T, c *drill.Cluster) {
	ctx := fixture.Timeout(t, 2*time.Minute)
	defer setReaderDelay(t, ctx, c, "1s")()
	fixture.NoError(t, c.Exec(ctx, "CREATE DATABASE told", "CREATE TABLE told.t (id INT PRIMARY KEY)"))
	fixture.RequireConverged(t, c)
	follower := fixture.OtherNode(c, fixture.Master(t, c, ctx))
	idle := holdSession(t, ctx, c, follower.RO, "BEGIN", "SELECT * FROM told.t FOR SHARE")
	running := holdSession(t, ctx, c, follower.RO, "BEGIN", "SELECT * FROM told.t FOR SHARE")
	bystander := holdSession(t, ctx, c, follower.RO, "BEGIN", "SELECT * FROM told.t")
	fixture.NoError(t, c.Exec(ctx, "INSERT INTO told.t VALUES (1)"))
	errs := []error{table.Exec(ctx, running, "DO SLEEP(100)")}
	awaitRows(t, ctx, c, follower.RO, "told.t", "the follower has not executed the insert")
	for _, err := range append(errs, table.Exec(ctx, idle, "COMMIT")) {
		if !wire.HasCode(err, 1152) || !strings.Contains(err.Error(), "replication.max_reader_delay") {
			t.Errorf("a blocking reader has got %v", err)
		}
	}
	fixture.NoError(t, table.Exec(ctx, bystander, "COMMIT"))
}

func TestFollowersThatAreBehindOrDamaged(t *testing.T) {
	testenv.OnlyLong(t)
	fixture.Parallel(t)
	s := fixture.Share(t, drill.Options{Extra: fixture.LongLease})
	s.Run("damaged FULLTEXT indexes lower the priority", damagedFullTextIsNotPreferred)
	s.Run("the backlog is reported", backlogIsReported)
}

// awaitProblem waits until a node has the named problem, or no longer has it, and returns its reason.
func awaitProblem(t *testing.T, ctx context.Context, n *drill.Node, name string, present bool) (reason string) {
	t.Helper()
	fixture.NoError(t, drill.Eventually(ctx, func() error {
		self, err := n.Self(ctx)
		i := slices.IndexFunc(self.Problems, func(p api.Problem) bool { return p.Name == name })
		if err != nil || self.State != api.StateFollower || (i >= 0) != present {
			return errors.Join(err, fmt.Errorf("the node is %s, and has the problems %v", self.State, self.Problems))
		}
		if present {
			reason = self.Problems[i].Reason
		}
		return nil
	}))
	return reason
}

// damagedFullTextIsNotPreferred uses a table that one member alone must not rebuild.
func damagedFullTextIsNotPreferred(t *testing.T, c *drill.Cluster) {
	ctx := fixture.Timeout(t, 4*time.Minute)
	fixture.NoError(t, c.Exec(ctx, unrebuildable("zoned")...))
	fixture.RequireConverged(t, c)
	old := fixture.Master(t, c, ctx)
	damaged := fixture.OtherNode(c, old)
	fixture.NoError(t, damaged.KillServer())
	awaitProblem(t, ctx, damaged, "fulltext_not_rebuilt", true)
	fixture.MustRun(t, ctx, c, "switchover")
	if fixture.Master(t, c, ctx) == damaged {
		t.Error("a switchover has chosen the damaged member")
	}
	lost := fixture.Master(t, c, ctx)
	awaitProblem(t, ctx, old, "on_probation", false)
	fixture.NoError(t, lost.KillAll())
	fixture.NoError(t, drill.Eventually(ctx, func() error { return c.MasterBesides(ctx, lost) }))
	if fixture.Master(t, c, ctx) == damaged {
		t.Error("the damaged member was elected")
	}
	fixture.NoError(t, errors.Join(lost.Start(), c.Exec(ctx, "DROP TABLE zoned.t")))
	fixture.RequireConverged(t, c)
}

// backlogIsReported blocks both followers, and then loses the master.
func backlogIsReported(t *testing.T, c *drill.Cluster) {
	ctx := fixture.Timeout(t, 4*time.Minute)
	fillTable(t, c, "keyed", "id INT PRIMARY KEY, k INT, c VARCHAR(200)", 10)
	fixture.MustRun(t, ctx, c, "config", "set", "proxy.connect_timeout", "100ms")
	blockFollowers(t, c, "SELECT COUNT(*) FROM big.keyed", "ALTER TABLE big.keyed DROP k")
	old := fixture.Master(t, c, ctx)
	follower := fixture.OtherNode(c, old)
	if reason := awaitProblem(t, ctx, follower, "replication_lags", true); !strings.Contains(reason, "a metadata lock on big.keyed") {
		t.Errorf("the problem does not name the cause: %s", reason)
	}
	fixture.NoError(t, old.KillAll())
	var refusals []string
	fixture.NoError(t, drill.Eventually(ctx, func() error {
		_, err := count(ctx, c, follower.RW, "SELECT 1")
		refusals = append(refusals, fmt.Sprint(err))
		return err
	}))
	if !slices.ContainsFunc(refusals, func(text string) bool { return strings.Contains(text, "applied its backlog") }) {
		t.Errorf("no client was told of the backlog: %q", refusals)
	}
	fixture.NoError(t, old.Start())
}
