package failover

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// warmFollowers checks that the followers receive the master's buffer pool dump, the file
// ib_buffer_pool. It creates a table, and waits until that file lists the table's pages on every
// node. A follower's mysqld never writes the file itself, so it must have come from the master.
func warmFollowers(t *testing.T, c *drill.Cluster) {
	fillTable(t, c, "cached", "id INT PRIMARY KEY, k INT, c VARCHAR(200)", 12_000) // well above 1% of the buffer pool
	ctx := fixture.Timeout(t, 3*time.Minute)
	for _, n := range c.Nodes {
		db, err := c.Open(n.RO, "")
		if err != nil {
			t.Fatal(err)
		}
		defer db.Close()
		var space int
		if err := db.QueryRowContext(ctx, "SELECT space FROM information_schema.innodb_tablespaces_brief WHERE name = 'big/cached'").Scan(&space); err != nil {
			t.Fatal(err)
		}
		if err := drill.Eventually(ctx, func() error {
			list, err := os.ReadFile(filepath.Join(n.Dir(), drill.DataPart, "data", "ib_buffer_pool"))
			if pages := strings.Count("\n"+string(list), fmt.Sprintf("\n%d,", space)); err == nil && pages < 110 {
				return fmt.Errorf("node %d lists %d pages of the table", n.ID, pages)
			}
			return err
		}); err != nil {
			t.Fatal(err)
		}
	}
}
