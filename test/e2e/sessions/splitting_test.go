package sessions

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/harness/sessiondiff"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// servers holds a direct connection to each node's mysqld, beginning with the master's. Tests use
// these connections to find out where a query has run, without relying on the proxy's counters.
type servers []*sql.DB

func openServers(t *testing.T, c *drill.Cluster) (nodes drill.Nodes, all servers) {
	nodes, err := masterFirst(t.Context(), c)
	fixture.NoError(t, err)
	for _, n := range nodes {
		db := fixture.OpenSocket(t, n)
		t.Cleanup(func() { db.Close() })
		all = append(all, db)
	}
	return nodes, all
}

// count runs a query that returns one number on each server. It returns the master's result, and
// the sum of the followers' results.
func (s servers) count(t *testing.T, query string) (master, followers int) {
	for i, db := range s {
		var n int
		fixture.NoError(t, db.QueryRowContext(t.Context(), query).Scan(&n))
		if i == 0 {
			master = n
		} else {
			followers += n
		}
	}
	return master, followers
}

// These queries read the status counter Sort_rows, which shows on which server a sorting query has
// run. serverSorts covers the whole server, and userSorts covers the open sessions of splitUser.
const (
	serverSorts = "SELECT variable_value FROM performance_schema.global_status WHERE variable_name = 'Sort_rows'"
	userSorts   = "SELECT CAST(IFNULL(SUM(variable_value), 0) AS SIGNED) FROM performance_schema.status_by_thread " +
		"JOIN performance_schema.threads USING (thread_id) WHERE variable_name = 'Sort_rows' AND processlist_user = '" + splitUser + "'"
)

// requireFollowerReads checks that the splitting port really sends queries of the generated
// sessions to followers. Otherwise, matching the stock server's results would prove nothing about
// read/write splitting. It also checks that no query runs twice without a cause. It runs the sessions without a
// fault, and one at a time, so that no session's write makes another one's result unusable.
func requireFollowerReads(t *testing.T, c *drill.Cluster, tester *sessiondiff.Tester, generate func(uint64) sessiondiff.Session) {
	nodes, all := openServers(t, c)
	var sessions []sessiondiff.Session
	for seed := range uint64(200) {
		sessions = append(sessions, generate(1<<40+seed|seed%2*sessiondiff.Extended))
	}
	// Without faults the endpoints do not change, so the batches need not wait for a health check.
	target := tester.Target
	defer func() { tester.Target = target }()
	endpoints, err := target.Endpoints(t.Context())
	fixture.NoError(t, err)
	tester.Target.Endpoints = func(context.Context) ([]sessiondiff.Endpoint, error) { return endpoints, nil }
	masterBefore, followersBefore := all.count(t, serverSorts)
	fixture.NoError(t, sessiondiff.ResetExecutions(t.Context(), append(servers{tester.Oracle.DB}, all...)...))
	failuresBefore := masterReads(t, nodes, "follower_failed")
	var report sessiondiff.Report
	for batch := range slices.Chunk(sessions, 1) {
		results, err := tester.Run(fixture.Timeout(t, 8*time.Minute), batch, nil)
		fixture.NoError(t, err)
		for _, f := range report.Add(results) {
			t.Error(f.Describe())
		}
	}
	master, followers := all.count(t, serverSorts)
	master, followers = master-masterBefore, followers-followersBefore
	t.Logf("sorted rows without faults: %d on the master, %d on followers", master, followers)
	if followers < len(sessions) {
		t.Error("followers have run too few queries")
	}
	executions := func(on ...*sql.DB) sessiondiff.Executions {
		counts, err := sessiondiff.CountExecutions(t.Context(), on...)
		fixture.NoError(t, err)
		return counts
	}
	failures := masterReads(t, nodes, "follower_failed") - failuresBefore
	r := sessiondiff.FindRepetitions(executions(tester.Oracle.DB), executions(all[0]), executions(all[1:]...))
	t.Logf("%d executions on followers; repeated: %d after an error or a warning, %d otherwise; %d failures of followers",
		r.OnFollowers, r.Explained, r.Unexplained, failures)
	if r.OnFollowers < len(sessions) || r.Unexplained > failures {
		t.Errorf("too few queries are counted, or some have run twice:\n%s", strings.Join(r.Queries, "\n"))
	}
}

// splitting holds the cluster for those tests of the splitting port that involve several sessions.
type splitting struct {
	*drill.Cluster
	nodes   drill.Nodes // the master first
	servers servers
}

const (
	splitUser = "splitter"
	// sumQuery includes a sort, so that running it increases the result of userSorts.
	sumQuery = "SELECT SUM(n) OVER () FROM split.t ORDER BY n LIMIT 1"
	// takesLong is a true condition that takes several milliseconds. In a transaction, a query that has often been
	// shorter than one stays on the master, so onFollower would time out.
	takesLong    = "(SELECT COUNT(*) FROM split.many a, split.many b WHERE a.k < 200 AND a.k + b.k > 0) > 0"
	longSumQuery = "SELECT SUM(n) OVER () FROM split.t WHERE " + takesLong + " ORDER BY n LIMIT 1"
	// endlessQuery is eligible to run on a follower, and would take days to finish.
	endlessQuery = "SELECT COUNT(*) AS endless FROM split.many a, split.many b, split.many c, split.many d WHERE a.k + b.k + c.k + d.k < 0"
)

func checkSplittingRules(t *testing.T, c *drill.Cluster) {
	s := &splitting{Cluster: c}
	s.nodes, s.servers = openServers(t, c)
	s.write(t, "CREATE DATABASE split", "CREATE TABLE split.t (k INT PRIMARY KEY, n INT)", "INSERT INTO split.t VALUES (1, 0), (2, 0)",
		"CREATE TABLE split.many (k INT PRIMARY KEY, v VARCHAR(9))", "INSERT INTO split.many (k) "+fixture.Sequence(1), "UPDATE split.many SET v = 'a'",
		"CREATE USER "+splitUser+" IDENTIFIED BY '"+c.Password+"'", "GRANT ALL ON split.* TO "+splitUser)
	t.Run("statement counts", s.statementCounts)
	t.Run("warnings", s.warnings)
	t.Run("reasons", s.reasons)
	t.Run("other DDL", s.otherDDL)
	t.Run("released state", s.releasedState)
	t.Run("closed statements", s.closedStatements)
	t.Run("queries per hour", s.queriesPerHour)
	t.Run("snapshots", s.snapshots)
	t.Run("metadata locks", s.metadataLocks)
	t.Run("cascades", s.cascades)
	t.Run("locks on followers", s.followerLocks)
	t.Run("table locks", s.tableLocks)
	t.Run("temporary tables", s.temporaryTables)
	t.Run("kill", s.kill)
	t.Run("revoke", s.revoke)
	t.Run("new accounts and roles", s.newIdentity)
	t.Run("global variables", s.globalVariables)
	t.Run("large results", s.largeResults)
	t.Run("wait_timeout", s.waitTimeout)
	t.Run("logs", s.checkLogs)
	t.Run("limits", s.checkLimits)
	t.Run("moved query", s.logsMovedQuery)
}

func (s *splitting) write(t *testing.T, statements ...string) {
	t.Helper()
	fixture.NoError(t, s.Exec(t.Context(), statements...))
}

// session is a connection of splitUser.
type session struct {
	*sql.Conn
	t *testing.T
}

func (s *splitting) connect(t *testing.T, addr string) session {
	conn, err := fixture.OpenAs(t, addr, splitUser, s.Password).Conn(t.Context())
	fixture.NoError(t, err)
	t.Cleanup(func() { conn.Close() })
	return session{conn, t}
}

func (s session) exec(statements ...string) {
	s.t.Helper()
	for _, statement := range statements {
		if _, err := s.ExecContext(s.t.Context(), statement); err != nil {
			s.t.Fatalf("%s: %v", statement, err)
		}
	}
}

func (s session) value(query string) (value string) {
	s.t.Helper()
	if err := s.QueryRowContext(s.t.Context(), query).Scan(&value); err != nil {
		s.t.Fatalf("%s: %v", query, err)
	}
	return value
}

func (s session) require(query, want string) {
	s.t.Helper()
	if got := s.value(query); got != want {
		s.t.Fatalf("%s returns %s, want %s", query, got, want)
	}
}

// onFollower calls the function run repeatedly, until a query in it has executed on a follower. An
// increase of Sort_rows on the followers shows that this has happened. One call might not be
// enough, because the proxy is free to send any query to the master.
func (s *splitting) onFollower(t *testing.T, run func()) {
	t.Helper()
	testenv.Eventually(t, "a query on a follower", func() bool {
		_, before := s.servers.count(t, userSorts)
		run()
		_, after := s.servers.count(t, userSorts)
		return after > before
	})
}

// A read-only transaction must keep reading from the same snapshot, even if its first query ran on
// a follower.
func (s *splitting) snapshots(t *testing.T) {
	frequent := s.connect(t, s.nodes[1].Split)
	frequent.exec(slices.Repeat([]string{"START TRANSACTION READ ONLY", longSumQuery}, 150)...) // enough for the proxy to judge its duration
	frequent.exec("COMMIT")
	for _, n := range s.nodes {
		s.write(t, "UPDATE split.t SET n = 0")
		reader := s.connect(t, n.Split)
		for _, begin := range []string{"START TRANSACTION READ ONLY", "SET autocommit = 0, transaction_read_only = 1"} {
			s.onFollower(t, func() {
				reader.exec("COMMIT", begin)
				reader.require(longSumQuery, "0")
			})
			s.write(t, "UPDATE split.t SET n = 1")
			reader.require(sumQuery, "0")
			reader.exec("COMMIT")
			reader.require(sumQuery, "2")
			s.write(t, "UPDATE split.t SET n = 0")
		}
		s.onFollower(t, func() {
			reader.exec("COMMIT", "SET transaction_isolation = 'READ-COMMITTED'")
			reader.require(longSumQuery, "0")
		})
		s.write(t, "UPDATE split.t SET n = 1")
		reader.require(sumQuery, "2")
		reader.exec("COMMIT")
	}
}

// awaitLockWait waits until a statement is waiting for a table's lock on the master, or has ended.
func (s *splitting) awaitLockWait(t *testing.T, statement string, ended chan error) {
	t.Helper()
	testenv.Eventually(t, "a wait for a lock", func() bool {
		waiting, _ := s.servers.count(t, "SELECT COUNT(*) FROM performance_schema.processlist WHERE state LIKE 'Waiting for table%' AND info = '"+statement+"'")
		return waiting > 0 || len(ended) > 0
	})
}

// DDL on a table must wait for an open transaction that has read the table, even if the read ran on
// a follower.
func (s *splitting) metadataLocks(t *testing.T) {
	const swap = "RENAME TABLE split.t TO split.x, split.other TO split.t, split.x TO split.other"
	s.write(t, "UPDATE split.t SET n = 0", "CREATE TABLE split.other LIKE split.t", "INSERT INTO split.other VALUES (1, 99)")
	for i, isolation := range []string{"REPEATABLE READ", "READ COMMITTED"} {
		reader := s.connect(t, s.nodes[i].Split)
		reader.exec("SET SESSION TRANSACTION ISOLATION LEVEL " + isolation)
		prepared, err := reader.PrepareContext(t.Context(), "SELECT SUM(n) OVER () FROM split.t WHERE k > ? AND "+takesLong+" ORDER BY n LIMIT ?; -- end")
		fixture.NoError(t, err)
		s.onFollower(t, func() {
			reader.exec("START TRANSACTION READ ONLY")
			reader.require("SELECT COUNT(*) FROM split.many", "1000")
			fixture.NoError(t, prepared.QueryRowContext(t.Context(), 0, 1).Scan(new(int)))
		})
		renamed := make(chan error, 1)
		go func() { renamed <- s.Exec(t.Context(), swap) }()
		s.awaitLockWait(t, swap, renamed)
		reader.require(sumQuery, "0")
		reader.exec("COMMIT")
		fixture.NoError(t, errors.Join(<-renamed, prepared.Close()))
		reader.require(sumQuery, "99")
		s.write(t, swap)
	}
}

// A read-only transaction must keep its snapshot while another session writes. The test covers two
// kinds of write: a cascading delete, and a transaction that is split over several log entries.
func (s *splitting) cascades(t *testing.T) {
	const query = "SELECT COUNT(*) OVER () FROM split.child ORDER BY parent LIMIT 1"
	s.write(t, "CREATE TABLE split.parent (k INT PRIMARY KEY, b LONGBLOB)", "INSERT INTO split.parent (k) VALUES (1), (2)",
		"CREATE TABLE split.child (k INT PRIMARY KEY, parent INT, FOREIGN KEY (parent) REFERENCES split.parent (k) ON DELETE CASCADE)",
		"INSERT INTO split.child VALUES (1, 1), (2, 2)", "UPDATE split.t SET n = 0")
	reader := s.connect(t, s.nodes[1].Split)
	s.onFollower(t, func() {
		reader.exec("START TRANSACTION READ ONLY")
		reader.require(longSumQuery, "0")
	})
	s.write(t, "DELETE FROM split.parent WHERE k = 1")
	reader.require(query, "2")
	s.write(t, "UPDATE split.parent p, split.t SET p.b = RANDOM_BYTES(1000), p.b = REPEAT(p.b, 9000), t.n = 1")
	reader.require(sumQuery, "0")
}

// A query must not be blocked by a lock that exists only on the followers, such as the lock of a
// dump tool.
func (s *splitting) followerLocks(t *testing.T) {
	s.write(t, "UPDATE split.t SET n = 0")
	reader := s.connect(t, s.nodes[0].Split)
	reader.exec("SET max_execution_time = 60000")
	s.onFollower(t, func() { reader.require(sumQuery, "0") })
	for _, n := range s.nodes[1:] {
		db := fixture.OpenSocket(t, n)
		defer db.Close()
		_, err := db.ExecContext(t.Context(), "HANDLER split.t OPEN AS h")
		fixture.NoError(t, err)
		flusher := fixture.OpenSocket(t, n)
		defer flusher.Close()
		_, err = flusher.ExecContext(t.Context(), "SET lock_wait_timeout = 1")
		fixture.NoError(t, err)
		_, err = flusher.ExecContext(t.Context(), "FLUSH LOCAL TABLES split.t") // later queries wait until the handler is closed
		requireCode(t, err, 1205)
	}
	reader.require(sumQuery, "0")
}

// Another session changes a table under LOCK TABLES ... WRITE, and commits each change separately.
// A query must see none of these changes until that session unlocks the table.
func (s *splitting) tableLocks(t *testing.T) {
	s.write(t, "UPDATE split.t SET n = 0")
	for _, n := range s.nodes {
		reader, writer := s.connect(t, n.Split), s.connect(t, s.nodes[1].RW)
		s.onFollower(t, func() { reader.require(sumQuery, "0") })
		writer.exec("LOCK TABLES split.t WRITE", "UPDATE split.t SET n = n + 5 WHERE k = 1")
		_, err := writer.ExecContext(t.Context(), "UPDATE split.t SET absent = 1; UNLOCK TABLES")
		requireCode(t, err, 1054)
		var sum string
		result := make(chan error, 1)
		go func() { result <- reader.QueryRowContext(t.Context(), sumQuery).Scan(&sum) }()
		s.awaitLockWait(t, sumQuery, result)
		writer.exec("UPDATE split.t SET n = n - 5 WHERE k = 2", "UNLOCK TABLES")
		if err := <-result; err != nil || sum != "0" {
			t.Fatalf("node %d: the sum is %s (%v), want 0", n.ID, sum, err)
		}
	}
}

func (s *splitting) temporaryTables(t *testing.T) {
	s.write(t, "UPDATE split.t SET n = 0", "CREATE PROCEDURE split.shadow() CREATE TEMPORARY TABLE split.t AS SELECT 7 AS n")
	for _, create := range []string{"CALL split.shadow()", "CREATE TEMPORARY TABLE split.t AS SELECT 7 AS n",
		"SET @s = CONCAT('CREATE TEMP', 'ORARY TABLE split.t AS SELECT 7 AS n'); PREPARE p FROM @s; EXECUTE p",
		"CREATE TEMPORARY TABLE split.u AS SELECT 7 AS n; ALTER TABLE split.u RENAME TO split.t"} {
		reader := s.connect(t, s.nodes[1].Split)
		s.onFollower(t, func() { reader.require(sumQuery, "0") })
		reader.exec(create)
		reader.require(sumQuery, "7")
		reader.exec("DROP TEMPORARY TABLE split.t")
		reader.require(sumQuery, "0")
	}
}

// KILL must end a query that runs on a follower, whichever port receives the KILL statement.
func (s *splitting) kill(t *testing.T) {
	const running = "SELECT COUNT(*) FROM performance_schema.processlist WHERE user = '" + splitUser + "' AND info LIKE '%AS endless%'"
	for i, kill := range []string{"KILL QUERY ", "KILL QUERY ", "KILL QUERY ", "KILL ", "KILL ", "DO SLEEP(0.5); KILL QUERY "} {
		reader, killer := s.connect(t, s.nodes[i%3].Split), s.connect(t, []string{s.nodes[1].Split, s.nodes[0].RW}[i%2])
		id := reader.value("SELECT CONNECTION_ID()")
		s.onFollower(t, func() { reader.value(sumQuery) })
		result := make(chan error, 1)
		go func() { result <- reader.QueryRowContext(t.Context(), endlessQuery).Scan(new(int)) }()
		testenv.Eventually(t, "the query", func() bool {
			master, followers := s.servers.count(t, running)
			return master+followers > 0
		})
		killer.exec(kill + id)
		testenv.Eventually(t, "the end of the query after "+kill, func() bool {
			master, followers := s.servers.count(t, running)
			return master+followers == 0 && len(result) > 0
		})
		err := <-result
		if strings.Contains(kill, "QUERY") {
			requireCode(t, err, 1317)
			reader.require("SELECT CONNECTION_ID()", id)
			reader.require("SELECT COUNT(*) FROM split.t", "2")
		} else if err == nil || reader.PingContext(t.Context()) == nil {
			t.Fatalf("the session has survived KILL (%v)", err)
		}
	}
}

func requireCode(t *testing.T, err error, code uint16) {
	t.Helper()
	if e, ok := errors.AsType[*mysql.MySQLError](err); !ok || e.Number != code {
		t.Fatalf("got %v, want error %d", err, code)
	}
}

func (s *splitting) revoke(t *testing.T) {
	const query = "SELECT n FROM private.t ORDER BY n"
	s.write(t, "CREATE DATABASE private", "CREATE TABLE private.t (k INT PRIMARY KEY, n INT)", "INSERT INTO private.t VALUES (1, 3)")
	for _, n := range s.nodes {
		s.write(t, "GRANT SELECT ON private.t TO "+splitUser)
		reader := s.connect(t, n.Split)
		s.onFollower(t, func() { reader.require(query, "3") })
		s.write(t, "REVOKE SELECT ON private.t FROM "+splitUser)
		requireCode(t, reader.QueryRowContext(t.Context(), query).Scan(new(int)), 1142)
	}
}

// An open session must keep the account and the roles with which it logged in. After the login, the
// test creates an account with the same user name and a more specific host, or gives the user a new
// default role. The session must not gain the privileges of either.
func (s *splitting) newIdentity(t *testing.T) {
	const other = splitUser + "@'127.%'"
	s.write(t, "CREATE DATABASE hidden", "CREATE TABLE hidden.t (k INT PRIMARY KEY)", "INSERT INTO hidden.t VALUES (1), (2)")
	check := func(t *testing.T, undo string, change ...string) {
		reader := s.connect(t, s.nodes[1].Split)
		s.write(t, change...)
		s.onFollower(t, func() { s.connect(t, s.nodes[1].Split).value("SELECT k FROM hidden.t ORDER BY k + 1") })
		requireCode(t, reader.QueryRowContext(t.Context(), "SELECT k FROM hidden.t").Scan(new(int)), 1142)
		s.write(t, undo)
	}
	t.Run("account", func(t *testing.T) {
		testenv.NeedsClientAddresses(t)
		check(t, "DROP USER "+other, "CREATE USER "+other+" IDENTIFIED BY '"+s.Password+"'", "GRANT SELECT ON *.* TO "+other)
	})
	t.Run("role", func(t *testing.T) {
		check(t, "DROP ROLE insider", "CREATE ROLE insider", "GRANT SELECT ON *.* TO insider", "GRANT insider TO "+splitUser,
			"SET DEFAULT ROLE ALL TO "+splitUser)
	})
}

// A session keeps the values that the global variables had at its login.
func (s *splitting) globalVariables(t *testing.T) {
	const negation = "SELECT NOT 1 BETWEEN -5 AND 5 + n FROM split.t ORDER BY n, k LIMIT 1"
	s.write(t, "UPDATE split.t SET n = 0")
	early := s.connect(t, s.nodes[1].Split)
	s.write(t, "SET GLOBAL sql_mode = CONCAT(@@GLOBAL.sql_mode, ',HIGH_NOT_PRECEDENCE')")
	defer s.write(t, "SET GLOBAL sql_mode = DEFAULT")
	late := s.connect(t, s.nodes[1].Split)
	s.onFollower(t, func() { early.require(negation, "0") })
	s.onFollower(t, func() { late.require(negation, "1") })

	// Once a node has applied a change of this variable, the master runs the queries of all sessions that were open on that node.
	const week = "SELECT WEEK('2021-01-01') + n FROM split.t WHERE " + takesLong + " ORDER BY n, k LIMIT 1"
	s.write(t, "SET GLOBAL default_week_format = 3")
	defer s.write(t, "SET GLOBAL default_week_format = DEFAULT")
	before := masterReads(t, s.nodes, "setting")
	testenv.Eventually(t, "the earlier session stays on the master", func() bool {
		early.require(week, "0")
		return masterReads(t, s.nodes, "setting") > before
	})
	s.onFollower(t, func() { s.connect(t, s.nodes[1].Split).require(week, "53") })
}

func (s *splitting) largeResults(t *testing.T) {
	reader := s.connect(t, s.nodes[1].Split)
	for query, want := range map[string]int{
		"SELECT a.k FROM split.many a, split.many b WHERE b.k < 10": 10_000,
		"SELECT a.k FROM split.many a, split.many b WHERE b.k < 50": 50_000,
		"SELECT REPEAT(v, 20000000) FROM split.many WHERE k < 2":    2,
	} {
		rows, err := reader.QueryContext(t.Context(), query)
		fixture.NoError(t, err)
		got := 0
		for rows.Next() {
			got++
		}
		if err := errors.Join(rows.Err(), rows.Close()); err != nil || got != want {
			t.Fatalf("%s returns %d rows (%v), want %d", query, got, err, want)
		}
		reader.require("SELECT FOUND_ROWS()", fmt.Sprint(want))
	}
}

// wait_timeout must not close a session whose queries run on a follower, although its connection to
// the master is idle meanwhile. The test covers many short queries and one long query.
func (s *splitting) waitTimeout(t *testing.T) {
	short := s.connect(t, s.nodes[1].Split)
	long := s.connect(t, s.nodes[0].Split)
	killer := s.connect(t, s.nodes[0].RW)
	ids := [...]string{short.value("SELECT CONNECTION_ID()"), long.value("SELECT CONNECTION_ID()")}
	short.exec("SET wait_timeout = 4")
	long.exec("SET wait_timeout = 4", "START TRANSACTION READ ONLY")
	result := make(chan error, 1)
	go func() { result <- long.QueryRowContext(t.Context(), endlessQuery).Scan(new(int)) }()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
	defer cancel()
	for tick := time.Tick(20 * time.Millisecond); ctx.Err() == nil; <-tick {
		short.require("SELECT COUNT(*) FROM split.t", "2")
	}
	killer.exec("KILL QUERY " + ids[1])
	requireCode(t, <-result, 1317)
	short.require("SELECT CONNECTION_ID()", ids[0])
	long.require("SELECT CONNECTION_ID()", ids[1])
	long.exec("COMMIT")
}
