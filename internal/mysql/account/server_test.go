package account

import (
	"context"
	"database/sql"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest/sqltest"
	"github.com/phxsql/phxsql/internal/mysql/applier"
)

// Server wraps a mysqld.Server for the tests of this package.
type Server struct {
	*applier.Controls
	sqltest.Process
	Accounts *Clients
	Agents   *Agents
	Copies   donor
}

type donor interface {
	Password() string
	PrepareDonor(context.Context) error
}

func startServer(t *testing.T, cfg sqltest.Config) *Server {
	t.Helper()
	c := sqltest.StartComponents(t, cfg)
	return &Server{c.Controls.(*applier.Controls), c.Process, c.Accounts.(*Clients), c.Agents.(*Agents), c.Copies.(donor)}
}

// pair starts a writable server without semi-sync, and a replica of it.
func pair(t *testing.T) (source, replica *Server) {
	t.Helper()
	source, replica = startServer(t, sqltest.Config{}), startServer(t, sqltest.Config{ServerID: 8})
	sqltest.SetWritable(t, source, true)
	at := applier.Source{Host: "127.0.0.1", Port: sqltest.ListenTCP(t, source)}
	at.User, at.Password = source.Agent()
	if err := replica.Replica.Start(sqltest.Context(t), at); err != nil {
		t.Fatal(err)
	}
	return source, replica
}

func caughtUp(t *testing.T, source, replica *Server) {
	t.Helper()
	if err := replica.Replica.WaitForExecutedKillingClients(sqltest.Context(t), sqltest.Executed(t, source)); err != nil {
		t.Fatal(err)
	}
}

// withClient starts a writable server that has the table d.t, and returns the server and a client
// connection pool.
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
