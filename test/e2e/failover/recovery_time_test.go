package failover

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

var (
	recoveryRows   = flag.Int("recovery-rows", 0, "run TestRecoveryTime with a table of this many rows")
	recoveryRounds = flag.Int("recovery-rounds", 5, "how often TestRecoveryTime repeats each fault that follows no statement")
)

var freezeMaster = drill.Fault{
	Inject: func(_ context.Context, _ *drill.Cluster, m *drill.Node) error {
		return errors.Join(m.Pause(), m.PauseServer())
	},
	Repair: func(_ context.Context, _ *drill.Cluster, m *drill.Node) error {
		return errors.Join(m.ResumeServer(), m.Resume())
	},
}

// fullLoadWriters is the number of writers per node that saturates the machine.
const fullLoadWriters = 22

// recoveryCase is one row of the table of recovery times.
type recoveryCase struct {
	name      string
	fault     drill.Fault
	statement string // runs right before the fault
	fullLoad  bool   // fullLoadWriters clients write to each node without pauses
}

// TestRecoveryTime is a benchmark that prints the RPO and RTO table for
// docs/reference/performance.md. It fails if a write is lost, but never because recovery is slow.
func TestRecoveryTime(t *testing.T) {
	rows := *recoveryRows
	if rows == 0 {
		testenv.RunBy(t, "bench-failover")
	}
	c := fixture.Start(t, drill.Options{BufferPool: "512MiB"})
	table := "| event | statement took | no writes (RTO) | acknowledged writes lost (RPO) |\n| --- | --- | --- | --- |\n"
	defer func() { fmt.Print("\n" + table + "\n") }()
	for _, k := range []recoveryCase{
		{name: "planned switchover", fault: drill.Switchover},
		{name: "master's mysqld killed", fault: drill.KillMasterServer},
		{name: "master killed", fault: drill.KillMaster},
		{name: "master frozen", fault: freezeMaster},
		{name: "planned switchover under full load", fault: drill.Switchover, fullLoad: true},
		{name: "master killed under full load", fault: drill.KillMaster, fullLoad: true},
	} {
		table += k.measure(t, c, *recoveryRounds)
	}
	fillTable(t, c, "keyless", "id INT, k INT, c VARCHAR(200)", rows/20)
	fillTable(t, c, "keyed", "id INT PRIMARY KEY, k INT, c VARCHAR(200), KEY (k)", rows)
	for _, k := range []recoveryCase{
		{name: fmt.Sprintf("copying ALTER TABLE, %d rows", rows), statement: "ALTER TABLE big.keyed MODIFY id BIGINT"},
		{name: fmt.Sprintf("UPDATE, %d rows", rows/4), statement: fmt.Sprintf("UPDATE big.keyed SET k = k + 1 WHERE id <= %d", rows/4)},
		{name: fmt.Sprintf("UPDATE without a key, %d rows", rows/20), statement: "UPDATE big.keyless SET k = k + 1"},
		{name: fmt.Sprintf("CREATE INDEX, %d rows", rows), statement: "CREATE INDEX c ON big.keyed (c)"},
	} {
		k.name, k.fault = "master killed after "+k.name, drill.KillMaster
		table += k.measure(t, c, 1)
	}
}

// fillTable creates a table in the schema big, with rows of about 200 bytes in the columns id, k
// and c.
func fillTable(t testing.TB, c *drill.Cluster, name, columns string, rows int) {
	t.Helper()
	const batch = 20_000
	statements := []string{"CREATE DATABASE IF NOT EXISTS big", fmt.Sprintf("CREATE TABLE big.%s (%s)", name, columns)}
	for at := 0; at < rows; at += batch {
		statements = append(statements, fmt.Sprintf(`INSERT /*+ SET_VAR(cte_max_recursion_depth = %d) */ INTO big.%s
			WITH RECURSIVE n (i) AS (SELECT %d UNION ALL SELECT i + 1 FROM n WHERE i < %d)
			SELECT i, CRC32(i) %% 1000000, REPEAT(SHA2(i, 256), 3) FROM n`, batch, name, at+1, min(at+batch, rows)))
	}
	ctx := fixture.Timeout(t, time.Hour)
	if err := errors.Join(c.Exec(ctx, statements...), c.WaitHealthy(ctx)); err != nil {
		t.Fatal(err)
	}
}

// measure injects the fault under load, and returns a row of the result table with the median
// length of the write outage.
func (k recoveryCase) measure(t *testing.T, c *drill.Cluster, rounds int) string {
	ctx := fixture.Timeout(t, time.Hour)
	w := k.startLoad(ctx, t, c)
	took := "-"
	var pauses []time.Duration
	for range max(rounds, 1) {
		old := fixture.Master(t, c, ctx)
		if k.fullLoad {
			time.Sleep(3 * time.Second) // let the followers reach their usual replication lag
		}
		if k.statement != "" {
			took = fmt.Sprintf("%.1f s", timeStatement(ctx, t, c, old, k.statement).Seconds())
		}
		pauses = append(pauses, k.inject(ctx, t, c, w, old))
	}
	w.Stop()
	if err := c.WaitHealthy(ctx); err != nil {
		t.Fatal(err)
	}
	lost, err := w.Lost(ctx)
	if err = errors.Join(err, w.Verify(ctx)); err != nil {
		t.Errorf("%s: %v", k.name, err)
	}
	slices.Sort(pauses)
	t.Logf("%s: no writes for %v", k.name, pauses)
	cells := []string{k.name, took, fmt.Sprintf("%.2f s", pauses[len(pauses)/2].Seconds()), fmt.Sprintf("%d of %d", lost, w.Count(drill.Acknowledged))}
	return "| " + strings.Join(cells, " | ") + " |\n"
}

func (k recoveryCase) startLoad(ctx context.Context, t *testing.T, c *drill.Cluster) *drill.Workload {
	if !k.fullLoad {
		return fixture.LoadAt(t, c, 20*time.Millisecond)
	}
	w, err := c.StartFullLoad(ctx, fullLoadWriters)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(w.Stop)
	return w
}

func timeStatement(ctx context.Context, t *testing.T, c *drill.Cluster, n *drill.Node, statement string) time.Duration {
	db, err := c.Open(n.RW, "big")
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	began := time.Now()
	if _, err := db.ExecContext(ctx, statement); err != nil {
		t.Fatalf("%s: %v", statement, err)
	}
	return time.Since(began)
}

// inject injects the fault, and waits until another master serves clients. It returns the longest
// period without an acknowledged write.
func (k recoveryCase) inject(ctx context.Context, t *testing.T, c *drill.Cluster, w *drill.Workload, old *drill.Node) time.Duration {
	check := func(err error) {
		if err != nil {
			t.Fatalf("%s: %v", k.name, err)
		}
	}
	var began time.Time
	fault := func() error {
		began = time.Now()
		return k.fault.Inject(ctx, c, old)
	}
	if k.statement == "" {
		check(w.AtFullSpeed(ctx, fault))
	} else {
		check(fault()) // inject the fault without the usual burst of writes, which would give the followers time to apply the statement
	}
	check(drill.Eventually(ctx, func() error { return c.MasterBesides(ctx, old) }))
	check(w.WaitAck(ctx, time.Now()))
	pause := w.Pause(began)
	if k.fault.Repair != nil {
		check(k.fault.Repair(ctx, c, old))
	}
	check(c.WaitServing(ctx))
	check(w.WaitAck(ctx, time.Now()))
	return pause
}
