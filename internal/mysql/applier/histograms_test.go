package applier

import (
	"context"
	"errors"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest/sqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
)

func TestHistogramsDoNotHoldUpReplica(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	g := newLockRig(t)
	for _, lock := range []string{backupLock, globalLock, tableLock} {
		t.Run("drop/"+lock, func(t *testing.T) { g.dropHistogramUnder(t, lock) })
	}
	t.Run("update during other local work", func(t *testing.T) {
		g.replica.Life.Work.Lock()
		defer g.replica.Life.Work.Unlock()
		if err := g.analyze(sqltest.Context(t), "d.t UPDATE HISTOGRAM ON n"); !errors.Is(err, sqladmin.ErrBusy) {
			t.Errorf("the statement has not given way: %v", err)
		}
	})
	t.Run("update during the wait of a promotion", func(t *testing.T) {
		g.interruptHistogram(t, "awaited", func(ctx context.Context) error {
			return g.replica.Replica.WaitForExecutedKillingClients(ctx, "11111111-1111-1111-1111-111111111111:1")
		})
	})
	t.Run("update during a stop", func(t *testing.T) {
		g.interruptHistogram(t, "stopped", func(ctx context.Context) error { return g.replica.Replica.Stop(ctx, false) })
	})
}

func (g *lockRig) analyze(ctx context.Context, arguments string) error {
	return g.replica.Histograms.Analyze(ctx, "", queryevent.Query{Text: "ANALYZE TABLE " + arguments})
}

func (g *lockRig) dropHistogramUnder(t *testing.T, lock string) {
	const count = "SELECT COUNT(*) FROM information_schema.column_statistics"
	ctx := sqltest.Context(t)
	must(t, g.analyze(ctx, "d.t UPDATE HISTOGRAM ON n"))
	before := sqltest.Scan[int](t, g.replica, count)
	g.client(t, lock)
	bystander := g.client(t, "DO 1")
	must(t, g.analyze(ctx, "d.t DROP HISTOGRAM ON n"))
	must(t, bystander.PingContext(ctx))
	if after := sqltest.Scan[int](t, g.replica, count); before != 1 || after != 0 {
		t.Errorf("%d histograms before the statement, and %d after it", before, after)
	}
}

// interruptHistogram runs a step while the replica samples a new table, which would take several minutes.
func (g *lockRig) interruptHistogram(t *testing.T, name string, step func(context.Context) error) {
	g.replicate(t, "CREATE TABLE d."+name+" (id INT PRIMARY KEY)", "INSERT INTO d."+name+
		" WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 200) SELECT a.i * 1000 + b.i FROM n a, n b",
		"ALTER TABLE d."+name+" ADD v VARCHAR(128) AS (SHA2(REPEAT(id, 400000), 512)) VIRTUAL")
	ctx, cancel := context.WithCancel(sqltest.Context(t))
	defer cancel()
	pid := g.replica.Life.PID()
	analyzed, stepped := make(chan error, 1), make(chan error, 1)
	go func() { analyzed <- g.analyze(ctx, "d."+name+" UPDATE HISTOGRAM ON v") }()
	testenv.Eventually(t, "the replica samples", func() bool { return g.hasSession(t, "info LIKE 'ANALYZE %"+name+"%'") })
	go func() { stepped <- step(ctx) }()
	if err := <-analyzed; !errors.Is(err, errAbandoned) {
		t.Errorf("the statement has not given way: %v", err)
	}
	cancel()
	<-stepped
	if g.replica.Life.PID() != pid || !sqltest.Scan[bool](t, g.replica, "SELECT @@super_read_only AND @@read_only") {
		t.Error("the server was killed, or is writable")
	}
}
