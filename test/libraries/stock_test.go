package libraries

import (
	"fmt"
	"sync"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// stockServer is the server whose behavior the cluster must match.
type stockServer struct {
	store
	addr string
}

func startStockServer(t *testing.T, account credentials, databases []*database) stockServer {
	args := []string{"--performance-schema=ON"} // Flyway reads it
	server, err := mysqltest.Launch(t.Context(), mysqltest.Options{Template: mysqltest.Template{Engine: fixture.Engine}, Args: args, TCP: true})
	fixture.NoError(t, err)
	t.Cleanup(server.Close)
	server.Exec(t, fmt.Sprintf("CREATE USER %s IDENTIFIED BY '%s'", account.user, account.password), "GRANT ALL ON *.* TO "+account.user)
	s := stockServer{store{fixture.OpenAs(t, server.Addr, account.user, account.password)}, server.Addr}
	fixture.NoError(t, s.db.Ping()) // later logins then need neither TLS nor the server's key
	for _, d := range databases {
		s.create(t, d)
		s.inspect(t, d)
	}
	return s
}

// record runs a program, and sets its reference.
func (s stockServer) record(t *testing.T, x *serviceRun) error {
	var mu sync.Mutex
	var before []state
	if x.kind != kindMigration {
		x.relay.observe = func() {
			mu.Lock()
			defer mu.Unlock()
			states, err := s.readTenants(t.Context(), x.database, x.tenant, x.tenant)
			if err != nil {
				t.Error(err)
			}
			before = append(before, states[x.tenant])
		}
	}
	x.runCalmly(t, s.store, s.addr)
	x.reference = reference{commands: x.relay.sent(), result: x.told.detail, before: before, final: x.stored}
	if x.told.word != "done" || len(x.commands) == 0 || markedID.MatchString(x.result) {
		return fmt.Errorf("%s %s\nIt has sent:\n%s", x.told.word, x.told.detail, numbered(x.commands))
	}
	return nil
}

// repeat runs a program without a pause, and returns an error unless it does the same as in its reference.
func (x *serviceRun) repeat(t *testing.T, s store, target string) error {
	x.runCalmly(t, s, target)
	sent := x.relay.sent()
	if x.kind == kindMigration {
		// Flyway resets the user variables that it finds in any session, and a master's replication session has some.
		x.commands = sent
	}
	if x.told.word != "done" || len(sent) != len(x.commands) {
		return fmt.Errorf("%s %s\nIt has sent:\n%sinstead of:\n%s", x.told.word, x.told.detail, numbered(sent), numbered(x.commands))
	}
	return x.check(1, x.told, x.stored)
}
