package applier

import (
	"context"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest/sqltest"
)

// Server wraps a mysqld.Server for the tests of this package.
type Server struct {
	*Controls
	sqltest.Process
	Accounts clientAccounts
	Agents   agentAccounts
}

type clientAccounts interface {
	Create(ctx context.Context, name, password string) error
}

type agentAccounts interface {
	Rotate(ctx context.Context, secret string) error
	DiscardOldPasswords(context.Context) error
}

const secretA = "00112233445566778899aabbccddeeff"

func startServer(t *testing.T, cfg sqltest.Config) *Server {
	t.Helper()
	c := sqltest.StartComponents(t, cfg)
	return &Server{c.Controls.(*Controls), c.Process, c.Accounts.(clientAccounts), c.Agents.(agentAccounts)}
}

// forward returns a Source through which another server can replicate from s.
func forward(t *testing.T, s *Server) Source {
	t.Helper()
	user, password := s.Agent()
	return Source{Host: "127.0.0.1", Port: sqltest.ListenTCP(t, s), User: user, Password: password}
}

// pair starts a writable server without semi-sync, and a replica of it.
func pair(t *testing.T) (source, replica *Server) {
	t.Helper()
	return pairWith(t, sqltest.Config{})
}

// pairWith is like pair, with the given configuration for the replica.
func pairWith(t *testing.T, cfg sqltest.Config) (source, replica *Server) {
	t.Helper()
	source = startServer(t, sqltest.Config{})
	sqltest.SetWritable(t, source, true)
	cfg.ServerID = 8
	replica = startServer(t, cfg)
	if err := replica.Replica.Start(sqltest.Context(t), forward(t, source)); err != nil {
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

// waiting counts the sessions that wait for an acknowledgement.
func waiting(t *testing.T, s *Server) int64 {
	t.Helper()
	st, err := s.Binlog.SemiSync(sqltest.Context(t))
	if err != nil {
		t.Fatal(err)
	}
	return st.Waiting
}
