package operations

import (
	"database/sql"
	"fmt"
	"strings"

	"github.com/phxsql/phxsql/internal/harness/sessiondiff"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// oldSession is one connection that lasts as long as the drill.
type oldSession struct {
	*sql.Conn
	addr   string
	tenant int
	count  *sql.Stmt
	orders int // the rows that it has inserted
}

// openSessions connects to each node's read-write port, and to one splitting port.
func (a *aging) openSessions() {
	addrs := []string{a.cluster.Nodes[1].Split}
	for _, n := range a.cluster.Nodes {
		addrs = append(addrs, n.RW)
	}
	for tenant, addr := range addrs {
		conn, err := fixture.OpenAs(a.T, addr, a.cluster.User, a.cluster.Password).Conn(a.ctx)
		fixture.NoError(a.T, err)
		a.Cleanup(func() { conn.Close() })
		s := &oldSession{Conn: conn, addr: addr, tenant: tenant}
		a.send(s, "USE shop", fmt.Sprint("SET div_precision_increment = 7, @tenant = ", tenant))
		s.count, err = conn.PrepareContext(a.ctx, "SELECT COUNT(*), @@div_precision_increment, @tenant FROM orders WHERE tenant = ?")
		fixture.NoError(a.T, err)
		a.sessions = append(a.sessions, s)
	}
}

func (a *aging) send(s *oldSession, statements ...string) {
	a.Helper()
	for _, text := range statements {
		if _, err := s.ExecContext(a.ctx, text); err != nil {
			a.Fatalf("the old session at %s: %.100s: %v", s.addr, text, err)
		}
	}
}

// useNames makes each session use about n new identifiers of all kinds.
func (a *aging) useNames(n int) {
	const perTransaction = 500
	for _, s := range a.sessions {
		for range n / perTransaction {
			var aliases []string
			for range perTransaction {
				aliases = append(aliases, "1 AS "+a.unique("alias"))
			}
			name := a.unique("name")
			a.send(s, "BEGIN", "SAVEPOINT "+name, fmt.Sprintf("INSERT INTO orders (tenant) VALUES (%d)", s.tenant), "RELEASE SAVEPOINT "+name, "COMMIT",
				"SELECT "+strings.Join(aliases, ", "), "CALL note()",
				"PREPARE "+name+" FROM 'DO 1'", "DEALLOCATE PREPARE "+name,
				"CREATE TEMPORARY TABLE "+name+" (n INT)", "DROP TEMPORARY TABLE "+name,
				"SELECT GET_LOCK('"+name+"', 0)", "SELECT RELEASE_LOCK('"+name+"')")
			s.orders++
		}
	}
}

// runDynamicSQL leaves each session in a state that the proxy cannot know, and waits until it has asked the master.
func (a *aging) runDynamicSQL() {
	master := fixture.OpenSocket(a.T, fixture.Master(a.T, a.cluster, a.ctx))
	defer master.Close()
	questions := func() (count int) {
		const query = "SELECT COALESCE(SUM(count_star), 0) FROM performance_schema.events_statements_summary_by_digest WHERE digest_text LIKE ?"
		fixture.NoError(a.T, master.QueryRowContext(a.ctx, query, "%NULLIF%COLLATION%").Scan(&count))
		return count
	}
	// A long drill fills the table. It then records no new statement, until the node empties it.
	fixture.NoError(a.T, sessiondiff.ResetExecutions(a.ctx, master))
	for _, s := range a.sessions {
		a.send(s, "CALL run('SET @tenant = @tenant + 100')")
		s.tenant, s.orders = s.tenant+100, 0
	}
	testenv.Eventually(a.T, "the proxies' questions", func() bool { return questions() >= len(a.sessions) })
}

// checkSessions requires the rows, the setting, the user variable and the prepared statement of each session.
func (a *aging) checkSessions() {
	a.Helper()
	for _, s := range a.sessions {
		var got [3]int
		err := s.count.QueryRowContext(a.ctx, s.tenant).Scan(&got[0], &got[1], &got[2])
		if want := [...]int{s.orders, 7, s.tenant}; err != nil || got != want {
			a.Fatalf("the old session at %s: got %v, %v; want %v", s.addr, got, err, want)
		}
	}
}
