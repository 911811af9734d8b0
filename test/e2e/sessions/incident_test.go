package sessions

import (
	"context"
	"database/sql"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// These tests find and stop a statement as an operator does.

// begin runs a statement in the background. The result waits for its end.
func (s session) begin(statement string, args ...any) (wait func() error) {
	done := make(chan error, 1)
	go func() {
		_, err := s.ExecContext(fixture.Timeout(s.t, time.Minute), statement, args...)
		done <- err
	}()
	return func() error { return <-done }
}

// shown returns the entry of 'phxsql top' for a running statement, once the entry satisfies a condition.
func (s *splitting) shown(t *testing.T, wanted func(api.ActiveSession) bool) (found api.ActiveSession) {
	t.Helper()
	testenv.EventuallyNil(t, "the session is shown", func() error {
		list, err := api.ListActiveSessions.Call(t.Context(), s.API(), api.SessionQuery{Filter: splitUser, Limit: api.MaxActiveSessions})
		fixture.NoError(t, err)
		i := slices.IndexFunc(list.Sessions, func(x api.ActiveSession) bool { return x.Digest != "" && wanted(x) })
		if i < 0 {
			return fmt.Errorf("not in %+v", list)
		}
		found = list.Sessions[i]
		return nil
	})
	return found
}

// beginOnFollower starts endlessQuery on a follower, for a new session of the splitting port. It returns the name of
// the session, and the follower with the ID of its connection.
func (s *splitting) beginOnFollower(t *testing.T, addr string) (name string, follower int, link uint32, wait func() error) {
	const running = "SELECT id FROM information_schema.processlist WHERE info LIKE 'SELECT COUNT(*) AS endless%'"
	testenv.Eventually(t, "the query runs on a follower", func() bool {
		c := s.connect(t, addr)
		name = fmt.Sprint(s.nodes[0].ID, ":", c.value("SELECT CONNECTION_ID()"))
		wait = c.begin(endlessQuery)
		s.awaitEndless(t, 1)
		follower = slices.IndexFunc(s.servers, func(db *sql.DB) bool { return db.QueryRowContext(t.Context(), running).Scan(&link) == nil })
		if follower == 0 {
			fixture.MustRun(t, t.Context(), s.Cluster, "session", "end", name)
			s.awaitEndless(t, 0)
		}
		return follower > 0
	})
	return name, follower, link, wait
}

func (s *splitting) oneSession(t *testing.T) {
	for i, addr := range []string{s.nodes[0].Split, s.nodes[2].Split, s.nodes[1].Split} {
		name, follower, link, wait := s.beginOnFollower(t, addr)
		shown := s.shown(t, func(x api.ActiveSession) bool { return x.Name() == name && int(x.RunsOn) == s.nodes[follower].ID })
		list, err := api.ListSessions.Call(t.Context(), s.API())
		fixture.NoError(t, err)
		own := slices.DeleteFunc(list.Sessions, func(x api.Session) bool { return x.Client != shown.Client })
		if len(own) != 1 || own[0].Name() != name || own[0].Statement != endlessQuery || !own[0].Split {
			t.Errorf("the client of %s has the sessions %+v", name, own)
		}
		switch i {
		case 0:
			fixture.MustRun(t, t.Context(), s.Cluster, "session", "end", name)
		case 1:
			fixture.MustRun(t, t.Context(), s.Cluster, "session", "end", fmt.Sprint(s.nodes[follower].ID, ":", link))
		default:
			s.connect(t, s.nodes[follower].RO).exec("SHOW PROCESSLIST", fmt.Sprint("KILL ", link))
		}
		if err := wait(); err == nil || t.Context().Err() != nil || strings.Contains(err.Error(), "deadline") {
			t.Errorf("the query has ended with %v", err)
		}
		s.awaitEndless(t, 0)
	}
}

// longQuery returns the beginning of an ORM's query with n columns.
func longQuery(n int) string {
	var columns []string
	for i := range n {
		columns = append(columns, fmt.Sprintf("`many`.`k` AS `shipping_attribute_%d`", i))
	}
	return "SELECT " + strings.Join(columns, ", ") + " FROM split.many WHERE "
}

// A rule for the digest of a running statement ends that statement, and spares those that begin like it.
func (s *splitting) runningDigests(t *testing.T) {
	s.write(t, "CREATE PROCEDURE split.report(n INT) "+endlessQuery)
	for i, x := range []struct {
		statement, other string
		args             []any
	}{
		{endlessQuery + " AND 1 > ?", sumQuery, []any{0}},
		{"CALL split.report(1)", sumQuery, nil},
		{longQuery(400) + "(" + endlessQuery + ") > 0", longQuery(400) + "k = 1", nil},
	} {
		c := s.connect(t, s.nodes[i].RW)
		name := fmt.Sprint(s.nodes[0].ID, ":", c.value("SELECT CONNECTION_ID()"))
		wait := c.begin(x.statement, x.args...)
		shown := s.shown(t, func(x api.ActiveSession) bool {
			return x.Name() == name && strings.Contains(string(x.Statement), "COUNT") != (i == 2)
		})
		s.addRule(t, "--digest", shown.Digest[:8], "--refuse")
		if err := wait(); !isRuleError(err, 1226) {
			t.Errorf("%.50s: %v", x.statement, err)
		}
		c.requireRuleError(1226, x.statement, x.args...)
		c.exec(x.other)
	}
}

func (s *splitting) longStatements(t *testing.T) {
	c := s.connect(t, s.nodes[0].RW)
	digestOf := func(query string) (digest string) {
		c.exec(query)
		fixture.NoError(t, c.QueryRowContext(t.Context(), "SELECT STATEMENT_DIGEST(?)", query).Scan(&digest))
		return digest
	}
	for _, query := range []string{longQuery(30), longQuery(150)} {
		s.addRule(t, "--digest", digestOf(query+"v LIKE '%b'"), "--refuse")
		c.requireRuleError(1226, query+"v LIKE '%c'")
		c.exec(query + "k = 1")
	}
	fixture.CheckRefused(t, s.Cluster, "only the beginning", "rule", "add", "x", "--digest", digestOf(longQuery(401)+"k = 1"), "--refuse")
}

// The lists of an operator show the end of an ORM's query, and the port of its session.
func (s *splitting) listsOfLongStatements(t *testing.T) {
	const condition = `split ?\. ?many WHERE k < (\?|0) FOR UPDATE`
	query := longQuery(40) + "k < 0 FOR UPDATE"
	awaitLine := func(pattern string, args ...string) {
		testenv.EventuallyNil(t, pattern, func() error {
			out := strings.ReplaceAll(fixture.MustRun(t, t.Context(), s.Cluster, args...), "`", "")
			if !regexp.MustCompile("(?im)" + pattern).MatchString(out) {
				return fmt.Errorf("not in\n%s", out)
			}
			return nil
		})
	}
	holder, c := s.connect(t, s.nodes[0].RW), s.connect(t, s.nodes[1].Split)
	digest := holder.value("SELECT STATEMENT_DIGEST('" + query + "')")[:8]
	holder.exec("LOCK TABLES split.many WRITE")
	wait := c.begin(query)
	awaitLine(` split .* SELECT … FROM `+condition, "sessions")
	awaitLine(`^Still running.*\n.*\n`+digest+` .* SELECT … FROM `+condition, "top")
	holder.exec("UNLOCK TABLES")
	fixture.NoError(t, wait())
	awaitLine(`^`+digest+` .*% .* SELECT … FROM `+condition, "top", "--limit", "100")
	awaitLine(` locking +`+digest+` .* SELECT … FROM `+condition, "top", "--limit", "100")
	awaitLine(`Port: split\n.*\n.* FROM `+condition, "slow-log")
	s.addRule(t, "--digest", digest, "--refuse")
	awaitLine(`SELECT … FROM `+condition, "rule")
}

func (s *splitting) kindRule(t *testing.T) {
	const write = "UPDATE split.t SET n = n WHERE k = 1"
	s.addRule(t, "--kind", "write", "--user", splitUser, "--refuse")
	c := s.connect(t, s.nodes[1].Split)
	c.requireRuleError(1226, write)
	c.exec(sumQuery)
	s.addRule(t, "--kind", "read", "--user", splitUser, "--refuse")
	c.requireRuleError(1226, sumQuery)
	c.exec(write)
	fixture.CheckRefused(t, s.Cluster, "not a read", "rule", "add", "x", "--kind", "read", "--statement", write, "--refuse")
}

// A query whose client has reset its connection keeps its permit, and can still be ended.
func (s *splitting) lostClient(t *testing.T) {
	s.addRule(t, "--statement", endlessQuery, "--concurrency", "1", "--max-wait", "0s")
	for _, addr := range []string{s.nodes[0].RW, s.nodes[1].RW} {
		var socket *net.TCPConn
		config := mysql.NewConfig()
		config.User, config.Passwd = splitUser, s.Password
		config.DialFunc = func(ctx context.Context, _, _ string) (net.Conn, error) {
			conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
			socket, _ = conn.(*net.TCPConn)
			return conn, err
		}
		connector, err := mysql.NewConnector(config)
		fixture.NoError(t, err)
		_, err = connector.Connect(t.Context())
		fixture.NoError(t, err)
		testenv.Eventually(t, "the permit is free", func() bool { return s.ruleCounts(t).Running == 0 })
		_, err = socket.Write(wire.AppendPacket(nil, 0, append([]byte{wire.ComQuery}, endlessQuery...)))
		fixture.NoError(t, err)
		s.awaitEndless(t, 1)
		client := socket.LocalAddr().String()
		fixture.NoError(t, socket.SetLinger(0))
		fixture.NoError(t, socket.Close())
		shown := s.shown(t, func(x api.ActiveSession) bool { return x.Client == client })
		s.connect(t, addr).requireRuleError(1226, endlessQuery)
		fixture.MustRun(t, t.Context(), s.Cluster, "session", "end", shown.Name())
		s.awaitEndless(t, 0)
	}
}
