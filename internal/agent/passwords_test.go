package agent

import (
	"bytes"
	"context"
	"crypto/sha256"
	"database/sql"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/proxy/authcache"
)

var cachedPasswords = []string{"First-12345", "Second-12345", "Dropped-12345"}

// forgetsPasswords checks that the password cache follows the account statements in the log.
func forgetsPasswords(t *testing.T, ctx context.Context, n *node, db *sql.DB) {
	exec := func(text string) {
		if _, err := db.ExecContext(ctx, text); err != nil {
			t.Fatalf("%s: %v", text, err)
		}
	}
	exec("CREATE USER rotated IDENTIFIED BY 'First-12345', dropped IDENTIFIED BY 'Dropped-12345'")
	exec("ALTER USER rotated IDENTIFIED BY 'Second-12345' RETAIN CURRENT PASSWORD")
	for i, user := range []string{"rotated", "rotated", "dropped"} {
		client, err := sql.Open("mysql", fmt.Sprintf("%s:%s@tcp(%s)/", user, cachedPasswords[i], n.cfg.Listen.RW))
		if err == nil {
			err = client.PingContext(ctx)
			_ = client.Close()
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	awaitCached(t, n, cachedPasswords...)
	exec("DROP USER dropped")
	exec("ALTER USER rotated DISCARD OLD PASSWORD")
	awaitCached(t, n, "Second-12345")
	exec("ALTER USER rotated IDENTIFIED BY 'Second-12345'") // gets a new salt
	awaitCached(t, n)
	exec("DROP USER rotated")
	if files, _ := filepath.Glob(filepath.Join(n.cfg.Node.DataDir, "passwords*")); len(files) > 0 {
		t.Errorf("the cache is stored in %v", files)
	}
}

// awaitCached waits until the cache has just the given ones of cachedPasswords, and has verified them.
func awaitCached(t *testing.T, n *node, want ...string) {
	t.Helper()
	testenv.Eventually(t, fmt.Sprint("a cache with ", want), func() bool {
		records, _ := n.agent.frontend.passwords.Cache().Records()
		return !slices.ContainsFunc(cachedPasswords, func(password string) bool {
			once := sha256.Sum256([]byte(password))
			twice := sha256.Sum256(once[:])
			i := slices.IndexFunc(records, func(r authcache.Record) bool { return bytes.Equal(r.Verifier, twice[:]) })
			return slices.Contains(want, password) != (i >= 0) || (i >= 0 && len(records[i].Hashes) == 0)
		})
	})
}

// plantOldFiles writes what 1.4 leaves in a data directory, and returns the check of its migration.
func plantOldFiles(t *testing.T, dir string) (check func()) {
	const slowEntry = `{"time":"2026-01-01T00:00:00Z","event":"query","node":1,"statement":"DO 's3cret'","normalized":"DO ?"}` + "\n"
	for name, text := range map[string]string{"migrations.json": `{"done":1}`, "passwords": "x", "passwords.d/1": "x", "slow.log.1": slowEntry} {
		path := filepath.Join(dir, name)
		_ = os.MkdirAll(filepath.Dir(path), 0o700) // WriteFile reports a failure
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return func() {
		if files, _ := filepath.Glob(filepath.Join(dir, "passwords*")); len(files) > 0 {
			t.Errorf("%v remain", files)
		}
		if text, err := os.ReadFile(filepath.Join(dir, "slow.log.1")); bytes.Contains(text, []byte("s3cret")) || !bytes.Contains(text, []byte("DO ?")) {
			t.Errorf("the slow query log has %q: %v", text, err)
		}
	}
}
