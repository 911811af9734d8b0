package replication

import (
	"context"
	"database/sql"
	"flag"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/events"
	"github.com/phxsql/phxsql/internal/harness/keydiff"
	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

var (
	keySchemas = flag.Int("key-schemas", 16, "number of schemas that TestForeignKeysMatchMySQL84 generates")
	keyOptions = flag.String("key-options", "", "a line of [engine.options] for that test, such as innodb_native_foreign_keys='OFF'")
)

// schemasPerRound is how many schemas are in use at once. Each round has one failover.
const schemasPerRound = 40

// Generated statements on schemas with foreign keys must have the same results as on MySQL 8.4 and
// in a model, also with lock conflicts and across failovers. All members must have the same rows.
func TestForeignKeysMatchMySQL84(t *testing.T) {
	testenv.OnlyFull(t)
	fixture.Parallel(t)
	stock := mysqltest.Start(t, mysqltest.Options{
		Template: mysqltest.Template{Engine: mysqltest.Series(t, "8.4")},
		Args:     []string{"--skip-log-bin", "--max-connections=200"},
	})
	stock.DB.SetMaxIdleConns(0)
	c := fixture.Start(t, drill.Options{Extra: fixture.LongLease + "[audit]\nenabled = false\n[engine.options]\n" + *keyOptions + "\n"})
	comparison := &keydiff.Comparison{Connect: anyNode(t, c), Oracle: stock.DB}
	fixture.NoError(t, c.Exec(t.Context(), keydiff.Setup()...))
	first := testenv.Seed(t, 1)
	faults := []drill.Fault{drill.KillMasterServer, drill.KillMaster, drill.Switchover}
	for done := 0; done < *keySchemas && !t.Failed(); done += schemasPerRound {
		ctx := fixture.Timeout(t, 10*time.Minute)
		schemas := generateSchemas(first+uint64(done), min(schemasPerRound, *keySchemas-done))
		createSchemas(t, ctx, comparison.Connect, schemas)
		createSchemas(t, ctx, stock.DB.Conn, schemas)
		begun := comparison.Statements.Load()
		var wg sync.WaitGroup
		for _, s := range schemas {
			wg.Go(func() {
				if err := comparison.Run(ctx, s); err != nil {
					t.Error(err)
				}
			})
		}
		// The fault comes after 3 to 13 statements per schema, so that it also hits concurrent transactions.
		round := done / schemasPerRound
		due := begun + int64(len(schemas)*(3+(round*7+4)%11))
		testenv.Eventually(t, "statements run", func() bool { return comparison.Statements.Load() >= due || t.Failed() })
		fixture.InjectAndHeal(t, ctx, c, faults[round%len(faults)])
		wg.Wait()
		fixture.RequireConverged(t, c)
		requireNoRepairs(t, ctx, c)
		for _, s := range schemas {
			fixture.NoError(t, c.Exec(ctx, "DROP DATABASE "+s.Name))
			stock.Exec(t, "DROP DATABASE "+s.Name)
		}
		t.Logf("%d schemas, %v", done+len(schemas), comparison)
	}
	if comparison.Cascaded.Load() == 0 || comparison.TimedOut.Load() == 0 || comparison.Concurrent.Load() == 0 {
		t.Errorf("the statements cover too little: %v", comparison)
	}
}

func generateSchemas(first uint64, n int) (schemas []*keydiff.Schema) {
	for i := range uint64(n) {
		schemas = append(schemas, keydiff.Generate(first+i))
	}
	return schemas
}

type connector = func(context.Context) (*sql.Conn, error)

func createSchemas(t *testing.T, ctx context.Context, connect connector, schemas []*keydiff.Schema) {
	t.Helper()
	conn, err := connect(ctx)
	fixture.NoError(t, err)
	defer conn.Close()
	for _, s := range schemas {
		fixture.NoError(t, table.Exec(ctx, conn, s.Create()...))
	}
}

// anyNode returns a function that opens new sessions on the nodes' read-write ports in turn. It
// skips nodes that are down.
func anyNode(t *testing.T, c *drill.Cluster) connector {
	var pools []*sql.DB
	for _, n := range c.Nodes {
		db := fixture.OpenAs(t, n.RW, c.User, c.Password)
		db.SetMaxIdleConns(0)
		pools = append(pools, db)
	}
	var turn atomic.Int64
	return func(ctx context.Context) (conn *sql.Conn, err error) {
		err = drill.Eventually(ctx, func() (err error) {
			conn, err = pools[int(turn.Add(1))%len(pools)].Conn(ctx)
			return err
		})
		return conn, err
	}
}

// requireNoRepairs fails the test if replication alone did not keep the members equal.
func requireNoRepairs(t *testing.T, ctx context.Context, c *drill.Cluster) {
	t.Helper()
	for _, n := range c.Nodes {
		all, err := fixture.Events(ctx, c, n)
		fixture.NoError(t, err)
		for _, e := range all {
			if slices.Contains([]events.Kind{events.Diverged, events.Ineligible, events.Repaired, events.Rebuilt}, e.Kind) {
				t.Fatalf("node %d: %+v", n.ID, e)
			}
		}
	}
}
