package diagnostics

import (
	"context"
	"database/sql"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest/sqltest"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
)

// Server wraps a mysqld.Server for the tests of this package.
type Server struct {
	*sqladmin.Admin
	sqltest.Process
	Accounts clientAccounts
}

type clientAccounts interface {
	Create(ctx context.Context, name, password string) error
}

func startServer(t *testing.T, cfg sqltest.Config) *Server {
	t.Helper()
	c := sqltest.StartComponents(t, cfg)
	return &Server{c.Admin.(*sqladmin.Admin), c.Process, c.Accounts.(clientAccounts)}
}

// withClient starts a writable server with the table d.t, and also returns a client's connection
// pool.
func withClient(t *testing.T) (*Server, *sql.DB) {
	t.Helper()
	s := startServer(t, sqltest.Config{})
	sqltest.SetWritable(t, s, true)
	sqltest.Exec(t, s, "CREATE DATABASE d")
	sqltest.Exec(t, s, "CREATE TABLE d.t (a INT PRIMARY KEY)")
	if err := s.Accounts.Create(sqltest.Context(t), "app", "pw"); err != nil {
		t.Fatal(err)
	}
	return s, sqltest.Connect(t, s, "app", "pw")
}
