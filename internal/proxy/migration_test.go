package proxy

import (
	"context"
	"database/sql"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/proxy/authcache"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/proxy/state"
)

// nodes is a set of three proxies that share one mysqld. Each proxy acts as the master in turn.
type nodes struct {
	*realServer
	all    []*node
	master int
}

func startNodes(t *testing.T, changes ...func(*Options)) *nodes {
	t.Helper()
	s := realMysqld(t)
	n := &nodes{realServer: s}
	passwords := authcache.New()
	for range 3 {
		opt := testOptions(s.socket)
		opt.Key = s.key
		s.withAccounts(&opt)
		opt.Passwords = passwords
		s.withTracking(t, &opt)
		for _, change := range changes {
			change(&opt)
		}
		opt.Node, opt.VerificationKeysOf = uint64(len(n.all)+1), func(uint64) [][]byte { return [][]byte{hopSecret} }
		opt.Interceptor, opt.Members = Killer{}, testMembers{n, opt.Node}
		n.all = append(n.all, startNode(t, opt))
	}
	n.route()
	n.flushAuthCache(t) // forces full authentication, so that the proxies learn each password
	return n
}

// route sets the routes of all members to the current master.
func (n *nodes) route() {
	master := n.all[n.master]
	master.SetRoute(Local())
	for _, other := range n.all {
		if other != master {
			other.SetRoute(Remote(master.rw))
		}
	}
}

// switchOver makes the next member the master.
func (n *nodes) switchOver(t *testing.T) {
	old := n.all[n.master]
	if left, err := old.Drain(t.Context()); left != 0 || err != nil {
		t.Errorf("drain: %d left, %v", left, err)
	}
	old.SetRoute(None("no master is known"))
	old.Cut("this node is no longer the master")
	n.master = (n.master + 1) % len(n.all)
	n.route()
}

// All session state is restored on the next master.
func TestSessionStateSurvivesMigration(t *testing.T) {
	n := startNodes(t)
	clients := map[string]*sql.Conn{}
	ctx := t.Context()
	for name, c := range map[string]struct {
		addr     string
		tls      string
		compress bool
	}{
		"at the master": {n.all[0].rw, "", false}, "at another node": {n.all[2].rw, "", false}, "with TLS": {n.all[0].rw, "skip-verify", false},
		"with TLS elsewhere": {n.all[2].rw, "skip-verify", false},
		"compressed":         {n.all[0].rw, "", true}, "compressed with TLS elsewhere": {n.all[2].rw, "skip-verify", true},
	} {
		db := openDB(t, c.addr, "sha2", func(cfg *mysql.Config) {
			cfg.TLSConfig = c.tls
			if err := cfg.Apply(mysql.EnableCompression(c.compress)); err != nil {
				t.Fatal(err)
			}
		})
		conn, err := db.Conn(ctx)
		if err != nil {
			t.Fatal(name, err)
		}
		clients[name] = conn
	}
	one := func(name, query string, args ...any) string {
		t.Helper()
		var got string
		if err := clients[name].QueryRowContext(ctx, query, args...).Scan(&got); err != nil {
			t.Errorf("%s: %s: %v", name, query, err)
		}
		return got
	}
	prepared, before := map[string]*sql.Stmt{}, map[string]string{}
	for name, conn := range clients {
		for _, q := range []string{"SET NAMES latin1", "SET time_zone = '+01:00'", "SET @a = 'it''s'", "SET @d = 0." + strings.Repeat("1234567890", 3),
			"SET collation_database = latin1_bin", "USE information_schema", "SET sql_mode = no_such_mode"} {
			if _, err := conn.ExecContext(ctx, q); err != nil && !strings.Contains(q, "no_such") {
				t.Fatal(name, q, err)
			}
		}
		stmt, err := conn.PrepareContext(ctx, "SELECT CONCAT(?, @a)")
		if err != nil {
			t.Fatal(name, err)
		}
		prepared[name] = stmt
		before[name] = one(name, "SELECT CONNECTION_ID()")
	}
	for range 2 {
		n.switchOver(t)
		for name := range clients {
			if got := one(name, "SELECT CONCAT_WS(' ', @@character_set_client, @@time_zone, @a, DATABASE())"); got != "latin1 +01:00 it's information_schema" {
				t.Errorf("%s: %s", name, got)
			}
			if got, want := one(name, "SELECT CONCAT_WS(' ', @d, @@collation_database)"),
				"0."+strings.Repeat("1234567890", 3)+" utf8mb3_general_ci"; got != want {
				t.Errorf("%s: %s, want %s", name, got, want)
			}
			var got string
			if err := prepared[name].QueryRowContext(ctx, "x").Scan(&got); err != nil || got != "xit's" {
				t.Errorf("%s: prepared: %q, %v", name, got, err)
			}
			id := one(name, "SELECT CONNECTION_ID()")
			if id == before[name] {
				t.Errorf("%s: the session has not migrated", name)
			}
			before[name] = id
		}
	}
}

// Each client keeps its connection and gets no error, and every write is executed exactly once.
func TestSwitchoversUnderLoadCauseNoClientErrors(t *testing.T) {
	n := startNodes(t)
	n.exec(t, "CREATE TABLE t.moved (id BIGINT PRIMARY KEY AUTO_INCREMENT, v INT)")
	defer n.exec(t, "DROP TABLE t.moved")
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var wait sync.WaitGroup
	var done atomic.Int64
	for i := range 9 {
		db := openDB(t, n.all[i%3].rw, "sha2", func(cfg *mysql.Config) {
			if i > 5 {
				cfg.TLSConfig = "skip-verify"
			}
			if err := cfg.Apply(mysql.EnableCompression(i%2 == 0)); err != nil {
				t.Error(err)
			}
		})
		conn, err := db.Conn(ctx)
		if err != nil {
			t.Fatal(err)
		}
		wait.Go(func() {
			for ctx.Err() == nil {
				if err := work(conn, i); err != nil {
					t.Errorf("client %d: %v", i, err)
					return
				}
				done.Add(1)
			}
		})
	}
	for range 8 {
		start := done.Load()
		testenv.Eventually(t, "work goes on", func() bool { return done.Load() > start+30 || t.Failed() })
		n.switchOver(t)
	}
	stop()
	wait.Wait()
	var rows int64
	if err := openDB(t, n.all[0].rw, "sha2", nil).QueryRow("SELECT COUNT(*) FROM t.moved").Scan(&rows); err != nil || rows != 2*done.Load() {
		t.Errorf("%d rows of %d transactions, %v", rows, done.Load(), err)
	}
	t.Logf("%d transactions", done.Load())
}

// work writes two rows, in one transaction or with autocommit.
func work(conn *sql.Conn, i int) error {
	ctx := context.Background()
	if i%3 == 0 {
		for range 2 {
			if _, err := conn.ExecContext(ctx, "INSERT INTO t.moved (v) VALUES (?)", i); err != nil {
				return err
			}
		}
		return nil
	}
	tx, err := conn.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	for range 2 {
		if _, err := tx.Exec("INSERT INTO t.moved (v) VALUES (?)", i); err != nil {
			return err
		}
	}
	return tx.Commit()
}

// A session that holds a lock or a temporary table cannot migrate, so a drain waits for it. If the
// session is then closed by force, its client gets an error that names the resource.
func TestUnmigratableSessionDelaysDrain(t *testing.T) {
	n := startNodes(t)
	for _, c := range []struct{ makes, held string }{
		{"CREATE TEMPORARY TABLE mine (a INT)", "a temporary table"},
		{"SELECT GET_LOCK('mine', 1)", "the lock 'mine'"},
		{"CREATE TABLE IF NOT EXISTS locked (a INT); CREATE TEMPORARY TABLE mine (a INT); LOCK TABLES locked READ; DROP TEMPORARY TABLE mine", "locked tables"},
	} {
		for _, addr := range []string{n.all[0].rw, n.all[1].rw} {
			conn, err := openDB(t, addr, "sha2", func(cfg *mysql.Config) { cfg.MultiStatements = true }).Conn(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			if _, err := conn.ExecContext(t.Context(), c.makes); err != nil {
				t.Fatal(err)
			}
			ctx, cancel := context.WithCancel(t.Context())
			drained := make(chan int, 1)
			go func() {
				left, _ := n.all[0].Drain(ctx)
				drained <- left
			}()
			testenv.Eventually(t, "the drain has begun", func() bool { return n.all[0].Proxy.rw.drain.Load() != nil })
			if _, err := conn.ExecContext(t.Context(), "DO 1"); err != nil {
				t.Error(err)
			}
			cancel()
			if left := <-drained; left != 1 {
				t.Errorf("%s: %d sessions left", c.makes, left)
			}
			n.all[0].Cut("this is a test")
			n.all[0].Resume()
			if _, err = conn.ExecContext(t.Context(), "DO 1"); err == nil || !strings.Contains(err.Error(), c.held) {
				t.Errorf("%s: then: %v", c.makes, err)
			}
		}
	}
}

// After a failover, a client that held a user lock gets an error, and the proxy does not acquire
// the lock again.
func TestUserLocksAreNotRestoredAfterFailover(t *testing.T) {
	n := startNodes(t)
	conn, err := openDB(t, n.all[1].rw, "sha2", nil).Conn(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := conn.ExecContext(t.Context(), "SELECT GET_LOCK('mine', 1)"); err != nil {
		t.Fatal(err)
	}
	n.master = 2
	n.all[1].SetRoute(Remote(n.all[2].rw)) // the old master is lost without a drain
	n.route()
	if _, err = conn.ExecContext(t.Context(), "DO 1"); err == nil || !strings.Contains(err.Error(), "the lock 'mine'") {
		t.Error(err)
	}

	// Simulate a drain that has timed out, after which the old server kills the remaining sessions.
	// The client's error must name the lost lock.
	if conn, err = openDB(t, n.all[2].rw, "sha2", nil).Conn(t.Context()); err != nil {
		t.Fatal(err)
	}
	var id string
	if err := conn.QueryRowContext(t.Context(), "SELECT CONNECTION_ID()").Scan(&id); err != nil {
		t.Fatal(err)
	}
	if _, err := conn.ExecContext(t.Context(), "SELECT GET_LOCK('mine', 60)"); err != nil {
		t.Fatal(err)
	}
	n.exec(t, "KILL "+id)
	testenv.Eventually(t, "the session is over", func() bool { return n.all[2].Stats().RW.Cut > 0 })
	if _, err = conn.ExecContext(t.Context(), "DO 1"); err == nil || !strings.Contains(err.Error(), "the lock 'mine'") {
		t.Error(err)
	}
}

// After a migration, a prepared statement still uses the default schema, if any, that was in effect
// when the statement was prepared.
func TestPreparedStatementsKeepTheirSchema(t *testing.T) {
	n := startNodes(t)
	for _, first := range []string{"t", ""} {
		conn, err := openDB(t, n.all[0].rw, "sha2", func(c *mysql.Config) { c.DBName = first }).Conn(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		text := "SELECT v FROM k WHERE id = 1"
		if first == "" {
			text = "SELECT v FROM t.k WHERE id = 1"
		}
		stmt, err := conn.PrepareContext(t.Context(), text)
		if err != nil {
			t.Fatal(err)
		}
		now := first
		for _, schema := range []string{"information_schema", first} {
			if schema != "" {
				now = schema
				if _, err := conn.ExecContext(t.Context(), "USE "+schema); err != nil {
					t.Fatal(err)
				}
			}
			n.switchOver(t)
			var got, in string
			err := stmt.QueryRowContext(t.Context()).Scan(&got)
			if err != nil || got != "one" {
				t.Errorf("in %s: %q, %v", now, got, err)
			}
			if err := conn.QueryRowContext(t.Context(), "SELECT DATABASE()").Scan(&in); err != nil || in != now {
				t.Errorf("the schema is %q, want %q, %v", in, now, err)
			}
		}
		for n.master != 0 {
			n.switchOver(t)
		}
	}
}

func TestPreparedStatementsKeepWeekFormatAfterSwitchover(t *testing.T) {
	n := startNodes(t)
	conn, err := openDB(t, n.all[0].rw, "sha2", nil).Conn(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if err := table.Exec(t.Context(), conn, "SET default_week_format = 3", "PREPARE s FROM 'SELECT WEEK(20210101)'"); err != nil {
		t.Fatal(err)
	}
	n.switchOver(t)
	var week int
	if err := conn.QueryRowContext(t.Context(), "EXECUTE s").Scan(&week); err != nil || week != 53 {
		t.Errorf("got week %d, %v", week, err)
	}
}

// A user variable with more than 30 decimal places cannot be read from a server, because no SQL
// expression shows all of its digits. After a switchover, the client must get an error instead of a
// truncated value, unless the proxy knows the value from a literal.
func TestLongDecimalIsNotTruncated(t *testing.T) {
	n := startNodes(t)
	literal := "0." + strings.Repeat("1234567890", 4)
	for _, value := range []string{literal, literal + " + 0"} {
		conn, err := openDB(t, n.all[0].rw, "sha2", func(*mysql.Config) {}).Conn(t.Context())
		if err == nil {
			_, err = conn.ExecContext(t.Context(), "SET @d = "+value)
		}
		if err != nil {
			t.Fatal(err)
		}
		n.switchOver(t)
		var exact bool
		err = conn.QueryRowContext(t.Context(), "SELECT @d = "+literal).Scan(&exact)
		if value == literal && (err != nil || !exact) {
			t.Errorf("a literal after the switchover: equal %v, %v", exact, err)
		}
		if value != literal && (err == nil || !strings.Contains(err.Error(), "30 decimal places")) {
			t.Errorf("a computed value after the switchover: %v", err)
		}
		_ = conn.Close()
	}
}

// A session that an administrator kills is not reconnected.
func TestKilledIdleSessionIsNotRestored(t *testing.T) {
	n := startNodes(t)
	for _, addr := range []string{n.all[0].rw, n.all[1].rw} {
		conn, err := openDB(t, addr, "sha2", nil).Conn(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		var id string
		if err := conn.QueryRowContext(t.Context(), "SELECT CONNECTION_ID()").Scan(&id); err != nil {
			t.Fatal(err)
		}
		n.exec(t, "KILL "+id)
		testenv.Eventually(t, "the client notices", func() bool { return conn.PingContext(t.Context()) != nil })
	}
}

// The test server has no Performance Schema, so the proxy can learn which resources a session holds
// only from the session's statements.
func TestMigrationWithoutPerformanceSchema(t *testing.T) {
	s := realMysqld(t)
	s.exec(t, "CREATE FUNCTION t.hidden() RETURNS INT DETERMINISTIC RETURN GET_LOCK('hidden', 0)")
	defer s.exec(t, "DROP FUNCTION t.hidden")
	n := startNodes(t)
	prepareAndLose := func(text string) string { // prepares a statement, and then makes FOUND_ROWS() too large to be restored after a migration
		return "PREPARE p FROM '" + text + "'; " +
			"SELECT n FROM JSON_TABLE(CONCAT('[0', REPEAT(',0', 20000), ']'), '$[*]' COLUMNS (n FOR ORDINALITY)) j LIMIT 20000, 1"
	}
	for _, c := range []struct{ before, after, want string }{
		{"DO LAST_INSERT_ID(41)", "SELECT LAST_INSERT_ID()", "41"},
		{"SELECT 1 UNION SELECT 2 UNION SELECT 3", "SELECT FOUND_ROWS()", "3"},
		{"SELECT 1.50 INTO @v", "SELECT @v", "1.50"},
		{"SET @v = CONCAT('\xff', 'a')", "SELECT HEX(@v)", "FF61"},
		{"PREPARE p FROM 'SELECT 6 * 7'", "EXECUTE p", "42"},
		{"INSERT INTO k (v) VALUES ('x')", "SELECT ROW_COUNT() + 1", "2"},
		{"INSERT INTO k (v) VALUES ('x'), ('x')", "SELECT ROW_COUNT()", "2"},
		{"INSERT INTO k (v) VALUES ('x'), ('x')", "SELECT ROW_COUNT() + 1", "[lost_value]"},
		{"INSERT INTO k (v) VALUES ('x')", "SELECT" + strings.Repeat(" ", 17e6) + "ROW_COUNT()", "[lost_value]"},
		{prepareAndLose("SELECT 7"), `EXECUTE p; DO "a"`, "7"},
		{prepareAndLose("SELECT 7"), `SET sql_mode = ''; DO "a"; EXECUTE p`, "7"},
		{prepareAndLose("SELECT FOUND_ROWS()"), `EXECUTE p; DO "a"`, "[lost_value]"},
		{prepareAndLose("SELECT FOUND_ROWS()"), `SET sql_mode = ''; SET @a = "a"; EXECUTE p`, "[lost_value]"},
		{"DO hidden()", "SELECT 1", "[unknown_state]"},
		{"DO hïddén()", "SELECT 1", "[unknown_state]"},
	} {
		db := openDB(t, n.all[0].rw, "sha2", func(c *mysql.Config) { c.MultiStatements = true })
		conn, err := db.Conn(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if _, err := conn.ExecContext(t.Context(), c.before); err != nil {
			t.Fatal(err)
		}
		n.switchOver(t)
		var got string
		err = conn.QueryRowContext(t.Context(), c.after).Scan(&got)
		if got != c.want && (c.want[0] != '[' || err == nil || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s; %.40s: got %q, %v; want %s", c.before, c.after, got, err, c.want)
		}
		conn.Close()
		db.Close()
	}
	if counts := n.all[0].Stats().RW.NotMigrated; counts[slices.Index(state.Reasons[:], state.UnknownState)] != 2 {
		t.Errorf("sessions not migrated: %v", counts)
	}
}

func TestMigrationRetriesLoginAfterTimeout(t *testing.T) {
	var stall atomic.Bool
	var n *nodes
	n = startNodes(t, func(opt *Options) {
		opt.Gate = func() bool { // Gate is called before each response of the server is forwarded
			if !stall.Load() {
				return true
			}
			for _, s := range n.all[1].Proxy.rw.all() {
				s.mu.Lock()
				waits := s.handshake.Phase == protocol.PhaseAuth
				s.mu.Unlock()
				if waits && stall.Swap(false) {
					s.requirePhase(protocol.PhaseCommand)
				}
			}
			return true
		}
	})
	conn, err := openDB(t, n.all[2].rw, "sha2", nil).Conn(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := conn.ExecContext(t.Context(), "SET @v = 7"); err != nil {
		t.Fatal(err)
	}
	stall.Store(true)
	n.switchOver(t)
	var got int
	if err := conn.QueryRowContext(t.Context(), "SELECT @v").Scan(&got); err != nil || got != 7 || stall.Load() {
		t.Errorf("got %d, %v; the login has timed out: %v", got, err, !stall.Load())
	}
}

// Only the master sees the password during a login. The node that the client is connected to needs
// the password to migrate the session, and must wait until the master has shared it.
func TestSessionMigrationWaitsForPasswordFromMaster(t *testing.T) {
	n := startNodes(t, func(opt *Options) { opt.Passwords = authcache.New() })
	conn, err := openDB(t, n.all[2].rw, "sha2", nil).Conn(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	before := connectionID(t, conn)
	n.switchOver(t)
	records, _ := n.all[0].opt.Passwords.Records()
	n.all[2].opt.Passwords.Merge(records)
	if connectionID(t, conn) == before {
		t.Error("the session has not migrated")
	}
}
