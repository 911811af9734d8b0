package e2e

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/lab/drill"
)

// tableContent returns all rows of a table, read through a port.
func tableContent(t *testing.T, ctx context.Context, c *drill.Cluster, addr, table string) string {
	t.Helper()
	return mysqlClient(t, ctx, c, addr, "SELECT * FROM "+table+" ORDER BY 1, 2")
}

// awaitEqualData waits until all members have the same data. It retries because the master checks
// an altered table shortly after the ALTER TABLE.
func awaitEqualData(t *testing.T, c *drill.Cluster, ctx context.Context) {
	t.Helper()
	began := time.Now()
	if err := drill.Eventually(ctx, func() error { return errors.Join(c.WaitHealthy(ctx), c.Compare(ctx)) }); err != nil {
		text, _ := c.Run(context.WithoutCancel(ctx), "why")
		t.Fatalf("%v\n%s", err, text)
	}
	t.Logf("all members agree after %v", time.Since(began).Round(time.Millisecond))
}
