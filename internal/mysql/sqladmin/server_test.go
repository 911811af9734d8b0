package sqladmin

import (
	"context"
	"database/sql"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest/sqltest"
)

// Server wraps a mysqld.Server for the tests of this package.
type Server struct {
	*Admin
	sqltest.Process
	Accounts clientAccounts
}

type clientAccounts interface {
	Create(ctx context.Context, name, password string) error
}

func startServer(t *testing.T, cfg sqltest.Config) *Server {
	t.Helper()
	c := sqltest.StartComponents(t, cfg)
	return &Server{c.Admin.(*Admin), c.Process, c.Accounts.(clientAccounts)}
}

// withClient starts a writable server with the table d.t, and also returns a client's connection
// pool.
func withClient(t *testing.T) (*Server, *sql.DB) {
	t.Helper()
	return addClient(t, startServer(t, sqltest.Config{}))
}

func addClient(t *testing.T, s *Server) (*Server, *sql.DB) {
	t.Helper()
	sqltest.SetWritable(t, s, true)
	sqltest.Exec(t, s, "CREATE DATABASE d")
	sqltest.Exec(t, s, "CREATE TABLE d.t (a INT PRIMARY KEY)")
	if err := s.Accounts.Create(sqltest.Context(t), "app", "pw"); err != nil {
		t.Fatal(err)
	}
	return s, sqltest.Connect(t, s, "app", "pw")
}

// waiting counts the sessions that wait for an acknowledgement.
func waiting(t *testing.T, s *Server) int64 {
	t.Helper()
	st, err := s.Binlog.SemiSync(sqltest.Context(t))
	if err != nil {
		t.Fatal(err)
	}
	return st.Waiting
}
