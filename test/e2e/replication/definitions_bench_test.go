package replication

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// migration returns 500 statements that create and change 100 tables in a new schema.
func migration(schema string) []string {
	statements := []string{"CREATE DATABASE " + schema}
	for i := range 100 {
		name := fmt.Sprintf("%s.t%d", schema, i)
		statements = append(statements,
			"CREATE TABLE "+name+" (id BIGINT PRIMARY KEY, name VARCHAR(80), n INT CHECK (n >= 0), at DATETIME)",
			"ALTER TABLE "+name+" ADD note TEXT",
			"CREATE INDEX by_name ON "+name+" (name)",
			"CREATE VIEW "+name+"_view AS SELECT id, name FROM "+name,
			"GRANT SELECT ON "+name+" TO reporting")
	}
	return statements[:500]
}

// BenchmarkVerifiedMigration reports how much longer a migration takes because its statements are
// verified. Each iteration runs one with audit.enabled and one without, in alternating order.
func BenchmarkVerifiedMigration(b *testing.B) {
	testenv.OnlyLong(b)
	c := fixture.Start(b, drill.Options{Extra: fixture.LongLease})
	ctx := fixture.Timeout(b, time.Hour)
	must := func(err error) {
		if err != nil {
			b.Fatal(err)
		}
	}
	must(c.Exec(ctx, "CREATE USER reporting"))
	timed := func(verified bool) float64 {
		_, err := c.Run(ctx, "config", "set", "audit.enabled", fmt.Sprint(verified))
		must(err)
		_, err = c.Run(ctx, "check-consistency") // verifies the statements that are still pending
		must(err)
		began := time.Now()
		must(c.Exec(ctx, migration("migrated")...))
		took := time.Since(began)
		must(c.Exec(ctx, "DROP DATABASE migrated"))
		must(c.WaitHealthy(ctx))
		return took.Seconds()
	}
	var ratios []float64
	for b.Loop() {
		first := len(ratios)%2 == 0
		took := map[bool]float64{first: timed(first)}
		took[!first] = timed(!first)
		ratios = append(ratios, took[true]/took[false])
		b.Logf("%.2f s verified, %.2f s unverified", took[true], took[false])
	}
	slices.Sort(ratios)
	b.ReportMetric(ratios[len(ratios)/2], "median-ratio")
}
