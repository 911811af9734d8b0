package mysqld

import (
	"context"
	"log/slog"
	"os"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/mysqltest/sqltest"
	"github.com/phxsql/phxsql/internal/mysql/install"
)

// TestMain runs the tests. When a test starts this binary as a helper process, TestMain supervises
// a server instead.
func TestMain(m *testing.M) {
	if dir := os.Getenv("PHXSQL_TEST_SUPERVISE"); dir != "" {
		supervise(dir)
		return
	}
	os.Exit(m.Run())
}

// testConfig returns the configuration of a small server in a new directory.
func testConfig(t *testing.T) Config {
	t.Helper()
	in := mysqltest.Engine(t)
	return Config{
		Install: in, Dir: mysqltest.Dir(t), ServerID: 7,
		BufferPool: 32 << 20, MaxConnections: 50, Logger: slog.New(slog.DiscardHandler),
		StartTimeout: sqltest.Timeout,
	}
}

// openServer opens a server on a copy of an initialized data directory.
func openServer(t *testing.T, cfg Config) *Server {
	t.Helper()
	if err := (mysqltest.Template{Engine: cfg.Install}).Seed(t.Context(), cfg.Dir); err != nil {
		t.Fatal(err)
	}
	s, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
	return s
}

func startServer(t *testing.T, cfg Config) *Server {
	t.Helper()
	s := openServer(t, cfg)
	sqltest.Start(t, s)
	return s
}

// helperConfig is like testConfig, but is for a helper process and uses an existing directory.
func helperConfig(dir string) (Config, error) {
	in, err := install.Find(context.Background(), install.Options{})
	return Config{Install: in, Dir: dir, ServerID: 7, BufferPool: 32 << 20, StartTimeout: sqltest.Timeout}, err
}

// waiting counts the sessions whose commits wait for a semi-sync acknowledgement.
func waiting(t *testing.T, s *Server) int64 {
	t.Helper()
	st, err := s.Binlog.SemiSync(sqltest.Context(t))
	if err != nil {
		t.Fatal(err)
	}
	return st.Waiting
}
