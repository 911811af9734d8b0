// Package managed gives tests a mysqld.Server, configured as on a node, whose data directory is a
// copy of the default template of package mysqltest.
package managed

import (
	"cmp"
	"os"
	"path/filepath"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/mysqltest/sqltest"
	"github.com/phxsql/phxsql/internal/mysql/mysqld"
)

// Open returns an initialized, stopped server that is closed when the test ends. The configuration
// fields Install, Dir, ServerID and BufferPool get default values if they are zero. Open skips the
// test in the short suite.
func Open(t testing.TB, cfg mysqld.Config) *mysqld.Server {
	t.Helper()
	cfg.Install = cmp.Or(cfg.Install, mysqltest.Engine(t))
	cfg.ServerID = cmp.Or(cfg.ServerID, 1)
	cfg.BufferPool = cmp.Or(cfg.BufferPool, 32<<20)
	if cfg.Dir == "" {
		cfg.Dir = mysqltest.Dir(t)
	}
	if err := (mysqltest.Template{Engine: cfg.Install}).Seed(t.Context(), cfg.Dir); err != nil {
		t.Fatal(err)
	}
	s, err := mysqld.Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
		if t.Failed() {
			const shown = 16 << 10 // enough for the stack trace of a crash
			log, _ := os.ReadFile(filepath.Join(cfg.Dir, "error.log"))
			t.Logf("end of the error log of server %d:\n%s", cfg.ServerID, log[max(0, len(log)-shown):])
		}
	})
	return s
}

// Start opens and starts a server. The server is read-only, and its commits wait for a semi-sync
// acknowledgment.
func Start(t testing.TB, cfg mysqld.Config) *mysqld.Server {
	t.Helper()
	s := Open(t, cfg)
	if err := s.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	return s
}

// StartWritable starts a server that accepts writes, and commits them without waiting for a
// semi-sync acknowledgment.
func StartWritable(t testing.TB, cfg mysqld.Config) *mysqld.Server {
	t.Helper()
	s := Start(t, cfg)
	if err := s.Binlog.DisableSemiSync(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := s.Binlog.SetReadOnly(t.Context(), false); err != nil {
		t.Fatal(err)
	}
	return s
}

// StartComponents implements sqltest.StartComponents.
func StartComponents(t *testing.T, c sqltest.Config) sqltest.Components {
	t.Helper()
	cfg := mysqld.Config{
		ServerID: cmp.Or(c.ServerID, 7), BufferPool: c.BufferPool, MaxConnections: 50,
		Options: c.Options, StartTimeout: sqltest.Timeout,
	}
	s := Start(t, cfg)
	return sqltest.Components{Process: s, Admin: s.Admin, Controls: s.Controls, Accounts: s.Accounts, Agents: s.Agents, Copies: s.Clones}
}
