package mysqld

import (
	"context"
	"database/sql"
	"log/slog"
	"os"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/mysql/install"
)

// deadline bounds every wait of these tests.
const deadline = 3 * time.Minute

// TestMain runs the tests, or the supervisor process that one of them starts.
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
		StartTimeout: deadline,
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
	start(t, s)
	return s
}

func start(t *testing.T, s *Server) {
	t.Helper()
	if err := s.Start(bounded(t)); err != nil {
		t.Fatal(err)
	}
}

func bounded(t *testing.T) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), deadline)
	t.Cleanup(cancel)
	return ctx
}

func must(t *testing.T, s *Server, query string, args ...any) {
	t.Helper()
	if _, err := s.db.ExecContext(bounded(t), query, args...); err != nil {
		t.Fatalf("%s: %v", query, err)
	}
}

// scan reads one value.
func scan[T any](t *testing.T, s *Server, query string, args ...any) T {
	t.Helper()
	var v T
	if err := s.db.QueryRowContext(bounded(t), query, args...).Scan(&v); err != nil {
		t.Fatalf("%s: %v", query, err)
	}
	return v
}

func executed(t *testing.T, s *Server) string {
	t.Helper()
	set, err := s.GTIDExecuted(bounded(t))
	if err != nil {
		t.Fatal(err)
	}
	return set
}

// writable opens the server for writes; with ack, commits do not wait.
func writable(t *testing.T, s *Server, ack bool) {
	t.Helper()
	if ack {
		must(t, s, "SET GLOBAL rpl_semi_sync_source_enabled = OFF")
	}
	if err := s.Binlog.SetReadOnly(bounded(t), false); err != nil {
		t.Fatal(err)
	}
}

// waiting counts the sessions that wait for an acknowledgement.
func waiting(t *testing.T, s *Server) int64 {
	t.Helper()
	st, err := s.Binlog.SemiSync(bounded(t))
	if err != nil {
		t.Fatal(err)
	}
	return st.Waiting
}

// background runs a statement that will block in its commit, and ignores its result.
func background(t *testing.T, s *Server, query string) {
	t.Helper()
	db := sql.OpenDB(mustConnector(t, s))
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		_, _ = db.ExecContext(ctx, query)
	}()
	t.Cleanup(func() {
		cancel()
		<-done
		_ = db.Close()
	})
}

// helperConfig is testConfig for a helper process, with an existing directory.
func helperConfig(dir string) (Config, error) {
	in, err := install.Find(context.Background(), install.Options{})
	return Config{Install: in, Dir: dir, ServerID: 7, BufferPool: 32 << 20, StartTimeout: deadline}, err
}
