package sessions

import (
	"path/filepath"
	"testing"

	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// checkCachedPasswords checks that a session does not depend on its record in the cache, and that no node stores the cache.
func checkCachedPasswords(t *testing.T, c *drill.Cluster) {
	fixture.NoError(t, c.Exec(t.Context(), "CREATE USER rotated IDENTIFIED BY 'First-12345'"))
	fixture.NoError(t, fixture.OpenAs(t, c.Nodes[1].RW, "rotated", "First-12345").Ping())
	session, err := fixture.OpenAs(t, c.Nodes[1].RW, "rotated", "First-12345").Conn(t.Context())
	fixture.NoError(t, err)
	defer session.Close()
	fixture.NoError(t, c.Exec(t.Context(), "ALTER USER rotated IDENTIFIED BY 'First-12345'")) // the new salt removes the record
	fixture.RequireConverged(t, c)
	fixture.MustRun(t, t.Context(), c, "switchover")
	if _, err := session.ExecContext(t.Context(), "DO 1"); err != nil {
		t.Errorf("a session whose password was set again: %v", err)
	}
	for _, n := range c.Nodes {
		if files, _ := filepath.Glob(filepath.Join(n.DataDir, "passwords*")); len(files) > 0 {
			t.Errorf("the cache is stored in %v", files)
		}
	}
}
