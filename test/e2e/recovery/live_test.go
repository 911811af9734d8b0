package recovery

import (
	"context"
	"database/sql"
	"flag"
	"fmt"
	"math/rand/v2"
	"regexp"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

var recoveryRuns = flag.Int("recovery-runs", 0, "the `number` of generated undos and of generated restores in TestRecoveryOfClusterInUse")

// nativeForeignKeys configures a cluster that does not log cascades.
const nativeForeignKeys = "[engine.options]\nloose_innodb_native_foreign_keys = \"ON\"\n" + fixture.LongLease

const (
	codeDeadlock = 1213
	codeReadOnly = 1290
	// writePace is the pause between the statements of a client.
	writePace = 20 * time.Millisecond
)

// TestRecoveryOfClusterInUse undoes and restores generated mistakes, while clients write to the
// affected table, and another application uses the cluster. Every command runs twice.
func TestRecoveryOfClusterInUse(t *testing.T) {
	testenv.OnlyFull(t)
	fixture.Parallel(t)
	undos, restores := fixture.Size(4, 30), fixture.Size(1, 10)
	if *recoveryRuns > 0 {
		undos, restores = *recoveryRuns, *recoveryRuns
	}
	c := fixture.Start(t, drill.Options{Extra: nativeForeignKeys})
	ctx := fixture.Timeout(t, time.Duration(10+3*restores)*time.Minute)
	l := &liveCluster{Cluster: c, ctx: ctx, db: openUndoSession(t, ctx, c).db}
	stop := l.startApplication(t)
	seed := testenv.Seed(t, 1)
	for n := range uint64(undos) {
		t.Run(fmt.Sprint("undo/", seed+n), func(t *testing.T) { l.round(t, seed+n).undo() })
	}
	l.round(t, 0).enableBackups()
	for n := range uint64(restores) {
		t.Run(fmt.Sprint("restore/", seed+n), func(t *testing.T) { l.round(t, seed+n).restore() })
	}
	stop()
	fixture.AwaitEqualData(t, c, ctx)
}

// liveCluster is a cluster with an application that no recovery may disturb.
type liveCluster struct {
	*drill.Cluster
	ctx     context.Context
	db      *sql.DB
	backups *fixture.Backup
	// phase counts the steps of read-only mode. Modulo 4, the mode is off, being turned on, on, and
	// being turned off.
	phase atomic.Int64
}

// write executes a statement, and reports whether it has changed a row. It fails the test if the
// statement is refused outside of read-only mode, or accepted within it.
func (l *liveCluster) write(t *testing.T, db *sql.DB, statement string) bool {
	before := l.phase.Load()
	res, err := db.ExecContext(l.ctx, statement)
	steady := l.phase.Load() == before
	switch {
	case err == nil:
		if steady && before%4 == 2 {
			t.Errorf("%s: accepted in read-only mode", statement)
		}
		n, _ := res.RowsAffected()
		return n > 0
	case wire.HasCode(err, codeReadOnly) && (!steady || before%4 != 0):
	case wire.HasCode(err, codeDeadlock):
	default:
		t.Errorf("%s: %v", statement, err)
	}
	return false
}

// startClients calls step repeatedly for each node, with a connection to that node, until the
// returned function is called.
func (l *liveCluster) startClients(t *testing.T, step func(client int, db *sql.DB)) (stop func()) {
	ctx, cancel := context.WithCancel(l.ctx)
	var clients sync.WaitGroup
	for i, n := range l.Nodes {
		db := fixture.OpenAs(t, n.RW, l.User, l.Password)
		clients.Go(func() {
			for retry.Sleep(ctx, writePace) == nil && !t.Failed() {
				step(i, db)
			}
		})
	}
	stop = func() {
		cancel()
		clients.Wait()
	}
	t.Cleanup(stop)
	return stop
}

// startApplication starts clients that increment a counter each. After every attempt, a client
// checks that its counter equals the number of acknowledged increments.
func (l *liveCluster) startApplication(t *testing.T) (stop func()) {
	fixture.NoError(t, l.Exec(l.ctx, "CREATE DATABASE other", "CREATE TABLE other.counters (id INT PRIMARY KEY, n INT)",
		"INSERT other.counters VALUES (0, 0), (1, 0), (2, 0)"))
	acknowledged := make([]int, len(l.Nodes))
	stopClients := l.startClients(t, func(client int, db *sql.DB) {
		if l.write(t, db, fmt.Sprint("UPDATE other.counters SET n = n + 1 WHERE id = ", client)) {
			acknowledged[client]++
		}
		var n int
		err := db.QueryRowContext(l.ctx, fmt.Sprint("SELECT n FROM other.counters WHERE id = ", client)).Scan(&n)
		if err != nil || n != acknowledged[client] {
			t.Errorf("the other application reads %d after %d acknowledged writes: %v", n, acknowledged[client], err)
		}
	})
	return func() {
		stopClients()
		t.Logf("acknowledged writes of the other application: %v", acknowledged)
	}
}

// round is one generated mistake and its recovery.
type round struct {
	*testing.T
	*liveCluster
	seed   uint64
	random *rand.Rand
	schema string
}

// round creates the database of a round.
func (l *liveCluster) round(t *testing.T, seed uint64) *round {
	r := &round{T: t, liveCluster: l, seed: seed, random: rand.New(rand.NewPCG(seed, 0)), schema: fmt.Sprint("r", seed)}
	r.exec("CREATE DATABASE " + r.schema)
	t.Cleanup(func() { r.exec("DROP DATABASE IF EXISTS " + r.schema) })
	return r
}

func (r *round) exec(statements ...string) {
	r.Helper()
	for _, q := range statements {
		if _, err := r.db.ExecContext(r.ctx, q); err != nil {
			r.Fatalf("%s: %v", q, err)
		}
	}
}

// mistake executes statements, each as a transaction, and returns the GTIDs that 'phxsql log find'
// reports for them.
func (r *round) mistake(table string, statements ...string) (gtids []string) {
	r.Helper()
	r.Log(statements)
	from := time.Now().Format(time.RFC3339Nano)
	r.exec(statements...)
	testenv.EventuallyNil(r, "the mistake in the log", func() error {
		out, err := r.Cluster.Run(r.ctx, "log", "find", "--table", table, "--since", from)
		if gtids = transactionLine.FindAllString(out, -1); err == nil && len(gtids) != len(statements) {
			err = fmt.Errorf("found %v", gtids)
		}
		return err
	})
	return gtids
}

var transactionLine = regexp.MustCompile(`(?m)^[0-9a-f-]{36}:\d+`)

// record is a row of a generated table, without its ID.
type record struct{ a, b int }

// records returns the rows of a table by ID.
func (r *round) records(table string) map[int]record {
	r.Helper()
	all := map[int]record{}
	rows, err := r.db.QueryContext(r.ctx, "SELECT id, a, b FROM "+table)
	fixture.NoError(r.T, err)
	defer rows.Close()
	for rows.Next() {
		var id int
		var v record
		fixture.NoError(r.T, rows.Scan(&id, &v.a, &v.b))
		if _, duplicate := all[id]; duplicate {
			r.Fatalf("%s has two rows with the ID %d", table, id)
		}
		all[id] = v
	}
	fixture.NoError(r.T, rows.Err())
	return all
}

// fill returns a statement that inserts the rows from first to last, with a = id and b = 0.
func fill(table string, first, last int) string {
	return fmt.Sprintf("INSERT /*+ SET_VAR(cte_max_recursion_depth = 1M) */ %s (id, a, b) "+
		"WITH RECURSIVE c (n) AS (SELECT %d UNION ALL SELECT n + 1 FROM c WHERE n < %d) SELECT n, n, 0 FROM c", table, first, last)
}
