package proxy

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/programs"
	"github.com/phxsql/phxsql/internal/proxy/state"
	"github.com/phxsql/phxsql/internal/proxy/statement"
)

// claimingNodes are proxies with a recovery phase. They share one server, and simulate the log.
type claimingNodes struct {
	*nodes
	t        *testing.T
	outcomes fakeOutcomes
	serving  atomic.Uint64 // the master's node ID, or 0
	epoch    atomic.Uint64
	planned  atomic.Bool
	revoked  sync.Map
	changed  sync.Map // the position of each table's last change
	pools    []*sql.DB
}

func (n *claimingNodes) Received() uint64 { return 0 }

func (n *claimingNodes) ClockOffset(string) time.Duration { return 0 }

func (n *claimingNodes) LockWaiters(ctx context.Context) ([]uint64, error) {
	return sqladmin.SessionsOf(n.DB).LockWaiters(ctx)
}

// FirstChanged takes a change for one of all rows of its table.
func (n *claimingNodes) FirstChanged(reads []statement.PastRead) int {
	return slices.IndexFunc(reads, func(r statement.PastRead) bool {
		return slices.ContainsFunc(n.changedAfter(r.After), r.Includes)
	})
}

func (n *claimingNodes) changedAfter(position uint64) (tables []statement.Object) {
	for table, at := range n.changed.Range {
		if at.(uint64) > position {
			tables = append(tables, table.(statement.Object))
		}
	}
	return tables
}

func (n *claimingNodes) Since(after uint64) func(*statement.SnapshotReads) bool {
	changed := n.changedAfter(after)
	if len(changed) == 0 {
		return nil
	}
	return func(reads *statement.SnapshotReads) bool {
		return slices.ContainsFunc(reads.Tables, func(r statement.Rows) bool { return slices.ContainsFunc(changed, r.Includes) })
	}
}

func (n *claimingNodes) RedefinedAfter([]statement.Name, uint64) bool { return false }

// logChange records a commit to each of the tables.
func (n *claimingNodes) logChange(tables ...string) {
	for _, table := range tables {
		n.changed.Store(statement.ObjectOf("t", table), n.outcomes.Chosen())
	}
}

func (n *claimingNodes) Revoke(_ context.Context, connections []uint32) error {
	for _, id := range connections {
		n.revoked.Store(id, true)
	}
	return nil
}

func (n *claimingNodes) Successor(_ context.Context, _ uint64, connection uint32) (uint64, error) {
	if _, revoked := n.revoked.Load(connection); revoked {
		return 0, errors.New("revoked")
	}
	return n.epoch.Load(), nil
}

func (n *claimingNodes) IsPlanned(uint64) bool { return n.planned.Load() }

func (n *claimingNodes) AwaitMembers(ctx context.Context, epoch uint64, _ bool) {
	for _, member := range n.all {
		member.AwaitClaims(ctx, epoch)
	}
}

func startClaimingNodes(t *testing.T, changes ...func(*Options)) *claimingNodes {
	n := &claimingNodes{t: t}
	s := realMysqld(t)
	if _, err := s.DB.Exec(`
		CREATE TABLE t.r (id INT AUTO_INCREMENT PRIMARY KEY, u INT UNIQUE, n INT, at DATETIME(6) DEFAULT NOW(6));
		CREATE TABLE t.audited LIKE t.r;
		CREATE TRIGGER t.audit BEFORE INSERT ON t.audited FOR EACH ROW INSERT INTO t.r () VALUES ();
		CREATE TABLE t.composite (id INT AUTO_INCREMENT, part INT DEFAULT 0, PRIMARY KEY (id, part));
		CREATE TABLE t.stamped (id INT PRIMARY KEY, at DATETIME(6) DEFAULT (SYSDATE(6)));
		CREATE TABLE t.sales (id INT PRIMARY KEY, n INT);
		CREATE VIEW t.stamps AS SELECT id FROM t.stamped;
		CREATE VIEW t.prices AS SELECT MIN(id) AS price FROM t.k;
		CREATE FUNCTION t.lowest() RETURNS INT READS SQL DATA BEGIN DECLARE p INT; SELECT price INTO p FROM prices; RETURN p; END;
		CREATE TRIGGER t.priced BEFORE INSERT ON t.sales FOR EACH ROW SET NEW.n = lowest();
		CREATE PROCEDURE t.raise(amount INT) UPDATE r SET n = n + amount;
		CREATE PROCEDURE t.twice() BEGIN INSERT INTO r () VALUES (); INSERT INTO r () VALUES (); END;
		CREATE PROCEDURE t.timed() BEGIN DECLARE b DATETIME(6) DEFAULT NOW(6); UPDATE r SET n = NOW(6) > b; END;
		CREATE PROCEDURE t.finish() BEGIN COMMIT; START TRANSACTION; END;
		CREATE PROCEDURE t.lenient() BEGIN DECLARE CONTINUE HANDLER FOR SQLEXCEPTION DO 0; UPDATE r SET n = 1; END`); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		for _, object := range []string{
			"TABLE t.r, t.audited, t.composite, t.stamped, t.sales", "VIEW t.prices, t.stamps", "FUNCTION t.lowest",
			"PROCEDURE t.raise", "PROCEDURE t.finish", "PROCEDURE t.lenient", "PROCEDURE t.twice", "PROCEDURE t.timed",
		} {
			s.exec(t, "DROP "+object)
		}
	})
	n.serving.Store(1)
	n.nodes = startNodes(t, func(o *Options) {
		o.Outcomes, o.Recovery = &n.outcomes, n
		o.Gate = func() bool { return n.serving.Load() == o.Node }
		o.RecoveryTime = testLimit
		for _, change := range changes {
			change(o)
		}
		testenv.Eventually(t, "the catalog", func() bool {
			_, complete := o.Programs.(*programs.Catalog).Effects(nil)
			return complete
		})
	})
	for _, member := range n.all {
		db := openDB(t, member.rw, "sha2", func(c *mysql.Config) { c.TLSConfig, c.MultiStatements = "skip-verify", true })
		db.SetMaxIdleConns(0)
		n.pools = append(n.pools, db)
	}
	return n
}

// failOver takes the server away from all sessions. The statements run before the next master begins.
func (n *claimingNodes) failOver(meanwhile ...string) {
	lost := n.all[n.master].Clients()
	n.serving.Store(0)
	for _, member := range n.all {
		member.SetRoute(None("no master is known"))
		member.Cut("the master is lost")
	}
	for _, c := range lost { // a real successor does not have these connections or their locks
		testenv.Eventually(n.t, "the end of a connection", func() bool {
			_, err := n.DB.Exec(fmt.Sprint("KILL ", c.Connection))
			return wire.HasCode(err, unknownThread("").Code)
		})
	}
	for _, text := range meanwhile {
		n.exec(n.t, text)
	}
	n.master = (n.master + 1) % len(n.all)
	n.epoch.Store(n.outcomes.Chosen())
	n.all[n.master].BeginEpoch(n.epoch.Load())
	n.serving.Store(uint64(n.master + 1))
	n.route()
}

// connect runs statements in a new session. Parameters follow a statement after " <- ", and "!" precedes one that
// must fail. It returns the session, and the first value of the last result.
func (n *claimingNodes) connect(member int, statements ...string) (conn *sql.Conn, value string) {
	n.t.Helper()
	conn, err := n.pools[member%len(n.pools)].Conn(n.t.Context())
	if err != nil {
		n.t.Fatal(err)
	}
	for _, text := range statements {
		text, fails := strings.CutPrefix(text, "!")
		if value = n.ask(conn, text); strings.HasPrefix(value, "error") != fails {
			n.t.Fatalf("%s: %s", text, value)
		}
	}
	return conn, value
}

func (n *claimingNodes) ask(conn *sql.Conn, text string) string {
	text, list, _ := strings.Cut(text, " <- ")
	var arguments []any
	for a := range strings.FieldsSeq(list) {
		arguments = append(arguments, sql.NullString{String: a, Valid: a != "NULL"})
	}
	value, err := firstValue(conn.QueryContext(n.t.Context(), text, arguments...))
	if err != nil {
		return "error: " + err.Error()
	}
	return value
}

// firstValue returns the first column of the first row, if there is one.
func firstValue(rows *sql.Rows, err error) (string, error) {
	if err != nil {
		return "", err
	}
	defer rows.Close()
	if !rows.Next() {
		return "", rows.Err()
	}
	columns, _ := rows.Columns() // the rows are open
	var value sql.NullString
	targets := slices.Repeat([]any{new(any)}, len(columns))
	targets[0] = &value
	err = errors.Join(rows.Scan(targets...), rows.Close())
	return value.String, err
}

func (n *claimingNodes) rolledBack(why state.ReplayFailure) (count uint64) {
	for _, member := range n.all {
		count += member.Stats().Replays.RolledBack[slices.Index(state.ReplayFailures[:], why)]
	}
	return count
}

const allRows = "SELECT GROUP_CONCAT(CONCAT_WS(' ', id, u, n) ORDER BY id) FROM r"

// The last statement of each transaction is a query, which must have the same result after the commit.
func TestReplayedTransactionStoresWhatItsClientHasSeen(t *testing.T) {
	n := startClaimingNodes(t)
	for _, transaction := range [][]string{
		{"BEGIN", "UPDATE r SET n = n + 1", "SAVEPOINT s", "DELETE FROM r", "ROLLBACK TO s", allRows},
		{"SET autocommit = 0", "SELECT 1", "INSERT INTO r (u) VALUES (2), (3)", "UPDATE r SET n = LAST_INSERT_ID()", allRows},
		{"BEGIN", "INSERT INTO t.r (id, u) VALUES (DEFAULT, ?) <- 2", "INSERT r SET u = ? <- 3", "INSERT r (n) SELECT n FROM r", allRows},
		{"BEGIN", "INSERT INTO r (id) VALUES (2)", "INSERT INTO r VALUES ()", "BEGIN", allRows},
		{"BEGIN", "INSERT INTO r (id) VALUES (2)", "INSERT INTO r VALUES ()", "!INSERT INTO r (u) VALUES (1)", allRows},
		{"BEGIN", "INSERT INTO r (u) VALUES (1) ON DUPLICATE KEY UPDATE n = n + 1", allRows},
		{"BEGIN", "INSERT INTO r (u) VALUES (2)", "SELECT at FROM r WHERE u = 2"},
		{"BEGIN", "INSERT INTO r (u) VALUES (1), (2), (9), (3) ON DUPLICATE KEY UPDATE n = n + 1", "UPDATE r SET n = LAST_INSERT_ID()", allRows},
		{"BEGIN", "INSERT INTO r (id, u) VALUES (1, 1), (DEFAULT, ?) AS v ON DUPLICATE KEY UPDATE u = v.u <- 2", "SELECT LAST_INSERT_ID()"},
		{"BEGIN", "INSERT INTO r (id, u) VALUES (NULL, 2), (5, 5), (NULL, 3)", allRows},
		{"SET auto_increment_increment = 7", "BEGIN", "INSERT IGNORE r (u) VALUES (2), (1), (3)", "SHOW WARNINGS", allRows},
		{"BEGIN", "INSERT r (u) VALUES (1), (2) ON DUPLICATE KEY UPDATE id = id", "INSERT r (u) VALUES (3), (2), (4) ON DUPLICATE KEY UPDATE n = 1", allRows},
		{"BEGIN", "INSERT INTO r (u) VALUES (2)", "INSERT INTO r (u) VALUES (1), (2) ON DUPLICATE KEY UPDATE n = 5", allRows},
		{"BEGIN", "INSERT INTO r (u) VALUES (?) <- 2", "SELECT at FROM r WHERE u = ? <- 2"},
		{"BEGIN", "SHOW TABLES LIKE 'r'", "INSERT INTO r (u, id) VALUES (?, ?) <- 2 NULL", "INSERT INTO r (u, id) VALUES (?, ?) <- NULL 3", allRows},
		{"BEGIN", "INSERT INTO r (u) VALUES (2), (3)", "SELECT at FROM r WHERE u IN (2, 3)"},
		{"BEGIN", "UPDATE r SET n = n + 1; COMMIT; BEGIN", "UPDATE r SET n = n + 2", allRows},
		{"BEGIN; UPDATE r SET n = n + 1; COMMIT; BEGIN; INSERT r (u) VALUES (2); SELECT id FROM r; CALL raise(3); INSERT r (u) VALUES (3);", allRows},
		{"BEGIN", "UPDATE r SET n = 4", "SELECT GET_LOCK('brief', 0)", "SELECT RELEASE_LOCK('brief')", allRows},
		{"BEGIN", "UPDATE r SET n = n + 1", "COMMIT AND CHAIN", "UPDATE r SET n = n + 2", allRows},
		{"BEGIN", "UPDATE r SET n = ST_X(ST_SwapXY(POINT(1, 2))) + LENGTH(FORMAT_BYTES(1024))", allRows},
		{"BEGIN", "INSERT INTO r (u) VALUES (2);", "SELECT LAST_INSERT_ID()"},
		{"SET TRANSACTION ISOLATION LEVEL SERIALIZABLE", "START TRANSACTION READ ONLY", "SELECT REPEAT('x', 300000)", allRows},
		{"BEGIN", "INSERT INTO r (u) VALUES (?), (?) ON DUPLICATE KEY UPDATE u = VALUES(u) <- 2 3", "INSERT IGNORE INTO r (u) VALUES (4)", allRows},
		{"BEGIN", "INSERT INTO r (u) VALUES (2) AS v ON DUPLICATE KEY UPDATE u = v.u", "SET @id = LAST_INSERT_ID()", "UPDATE r SET n = @id", allRows},
		{"BEGIN", "SET @a = 7", "CALL raise(@a)", "SET @a = @a + 1", "CALL t.raise(?) <- 2", "SELECT SUM(n) * @a FROM r"},
		{"SET sql_mode = 'ANSI,NO_BACKSLASH_ESCAPES', sql_quote_show_create = 0", "BEGIN", "INSERT INTO r VALUES (NULL, 2, 2, NOW())", allRows},
		{"BEGIN", "SELECT GET_LOCK('in', 0)", "UPDATE r SET n = 5", "SELECT IS_USED_LOCK('in') = CONNECTION_ID()"},
	} {
		for role := range 3 { // a client of the old master, of the new one, and of neither
			conn, seen := n.connect(n.master+role, append([]string{"DELETE FROM r", "INSERT INTO r (id, u, n) VALUES (1, 1, 0), (9, 9, 0)"}, transaction...)...)
			n.failOver()
			if got := n.ask(conn, "COMMIT") + n.ask(conn, transaction[len(transaction)-1]); got != seen {
				t.Errorf("%q, role %d: got %s, want %s", transaction, role, got, seen)
			}
			if now := "SELECT NOW(6), RELEASE_ALL_LOCKS() INTO @t, @n; SELECT NOW(6) > @t"; n.ask(conn, now) != "1" {
				t.Errorf("%q: the session's clock has stopped", transaction)
			}
			conn.Close()
		}
	}
}

func TestDoubtfulTransactionIsRolledBack(t *testing.T) {
	n := startClaimingNodes(t)
	for i, c := range []struct {
		why                  state.ReplayFailure
		statement, meanwhile string
	}{
		{state.ReplayDiffers, "SELECT n FROM r WHERE id = 1", "UPDATE t.r SET n = 1"},
		{state.ReplayDiffers, "DELETE FROM r WHERE n = 0", "UPDATE t.r SET n = 1"},
		{state.ReplayDiffers, "SELECT UUID()", "DO 0"},
		{state.ReplayDiffers, "INSERT INTO r (u) VALUES (2)", "UPDATE t.r SET u = 2"},
		{state.ReplayDiffers, "INSERT INTO r (u) VALUES (2) ON DUPLICATE KEY UPDATE n = 1", "UPDATE t.r SET u = 2"},
		{state.ReplayDiffers, "INSERT INTO r (u) VALUES (2), (1) ON DUPLICATE KEY UPDATE n = VALUES(id)", "DO 0"},
		{state.ReplayDiffers, "INSERT INTO r (id, u) VALUES (NULL, 2), (2000000, 1) ON DUPLICATE KEY UPDATE n = 1", "DO 0"},
		{state.ReplayDiffers, "INSERT INTO composite () VALUES ()", "DO 0"},
		{state.ReplayStatement, "INSERT INTO stamped (id) VALUES (1)", "DO 0"},
		{state.ReplayStatement, "UPDATE r SET at = SYSDATE(6)", "DO 0"},
		{state.ReplayStatement, "UPDATE r SET at = NOW() - INTERVAL LENGTH(ExtractValue('<a>x</a>', '/a[$@i]')) DAY", "DO 0"},
		{state.ReplayStatement, "UPDATE r SET n = @@server_id", "DO 0"},
		{state.ReplayStatement, "UPDATE r SET n = @@SESSION.pseudo_thread_id", "DO 0"},
		{state.ReplayStatement, "SET @n = 1, @`n ` = 2", "DO 0"},
		{state.ReplayStatement, "INSERT INTO stamps VALUES (1)", "DO 0"},
		{state.ReplayStatement, "CALL twice()", "DO 0"},
		{state.ReplayStatement, "CALL timed()", "DO 0"},
		{state.ReplayStatement, "CALL finish()", "DO 0"},
		{state.ReplayStatement, "CALL lenient()", "DO 0"},
		{state.ReplayDiffers, "INSERT INTO audited () VALUES ()", "DO 0"},
		{state.ReplayStatement, "UPDATE r SET n = LAST_INSERT_ID()", "DO 0"},
		{state.ReplayStatement, "UPDATE r SET n = ROW_COUNT()", "DO 0"},
		{state.ReplayStatement, "DO 1; SET @n = IFNULL(@n, 0) + 2", "DO 0"},
		{state.ReplayStatement, "SET @n = @@server_id", "DO 0"},
		{state.ReplayStatement, "SET div_precision_increment = 0 * LAST_INSERT_ID(CONNECTION_ID())", "DO 0"},
		{state.ReplayStatement, "SET autocommit = DEFAULT", "DO 0"},
		{state.ReplayStatement, "SET NAMES DEFAULT", "DO 0"},
		{state.ReplayStatement, "SET SESSION TRANSACTION ISOLATION LEVEL SERIALIZABLE", "DO 0"},
		{state.ReplayStatement, "EXPLAIN SELECT 1", "DO 0"},
		{state.ReplayDiffers, "SET div_precision_increment = (SELECT 2 + n FROM r)", "UPDATE t.r SET n = 1"},
		{state.ReplayDiffers, "DO 1; SELECT n FROM r; DO 2", "UPDATE t.r SET n = 1"},
		{state.ReplayLimit, "DO 1; SELECT REPEAT('x', 2000000)", "DO 0"},
		{state.ReplayStatement, "START TRANSACTION WITH CONSISTENT SNAPSHOT", "DO 0"},
		{state.ReplayLimit, "SELECT REPEAT('x', 2000000)", "DO 0"},
		{state.ReplayError, "!SELECT (SELECT 1 UNION SELECT 2)", "DO 0"},
	} {
		conn, _ := n.connect(n.master+i, "DELETE FROM r", "INSERT INTO r (id, u, n) VALUES (1, 1, 0)",
			"BEGIN", "SELECT v FROM k LIMIT 1", c.statement, "INSERT INTO r (id) VALUES (-1)")
		before := n.rolledBack(c.why)
		n.failOver(c.meanwhile)
		if _, err := conn.ExecContext(t.Context(), "COMMIT"); !wire.HasCode(err, state.RolledBack.Code) || n.rolledBack(c.why) != before+1 {
			t.Errorf("%s: %v, want error 1213 for the reason %s", c.statement, err, string(c.why))
		}
		if got := n.ask(conn, "SELECT CONCAT(COUNT(*), @@insert_id) FROM r"); got != "10" {
			t.Errorf("%s: the number of rows and the pending ID are %s", c.statement, got)
		}
		conn.Close()
	}
}

func TestStatementIsNotReplayedWithoutItsLock(t *testing.T) {
	n := startClaimingNodes(t)
	for i, release := range []string{"SELECT RELEASE_LOCK('guard')", "DO RELEASE_ALL_LOCKS()"} {
		conn, _ := n.connect(i, "BEGIN", "SELECT GET_LOCK('guard', 9)", "INSERT INTO r (n) SELECT COUNT(*) FROM k", release)
		n.failOver()
		if got := n.ask(conn, "COMMIT"); !strings.HasPrefix(got, "error: Error 1213") {
			t.Errorf("%s: COMMIT has returned %q", release, got)
		}
		conn.Close()
	}
}

func TestTransactionIsReplayedOnce(t *testing.T) {
	n := startClaimingNodes(t)
	conn, _ := n.connect(2, "BEGIN", "INSERT INTO r (u) VALUES (1)")
	for _, want := range []string{"1", "error: Error 1213"} {
		n.failOver()
		if got := n.ask(conn, "SELECT COUNT(*) FROM r"); !strings.HasPrefix(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	if used := n.all[2].replays.memory.Load(); used != 0 {
		t.Errorf("%d bytes are still counted", used)
	}
}

func TestNamedLocksMoveWithTheirLevels(t *testing.T) {
	n := startClaimingNodes(t)
	const symfonyLock = "SELECT IF(IS_USED_LOCK(?) = CONNECTION_ID(), -1, GET_LOCK(?, 9)) <- job job"
	const mediaWikiLock = "SELECT IF(GET_LOCK(%s,0),UNIX_TIMESTAMP(SYSDATE(6)),NULL) AS acquired"
	n.connect(0, "SELECT GET_LOCK('taken', 0)")
	for i, c := range []struct {
		levels     int // -1 if the session must be closed
		statements []string
	}{
		{1, []string{"SELECT GET_LOCK('job', 9)", "SELECT GET_LOCK('taken', 0)"}},
		{2, []string{"SELECT GET_LOCK(?, ?) <- JOB 9", "SELECT GET_LOCK('Job', 0) AS x", "SELECT GET_LOCK('job', 0)", "DO RELEASE_LOCK(?) <- job"}},
		{1, []string{"SELECT GET_LOCK(CONCAT('j', ?), 9) <- ob"}},
		{1, []string{"SELECT GET_LOCK('job', 9)", "BEGIN", "SELECT UUID() FROM r UNION SELECT UUID()"}},
		{0, []string{"SET @l = 'job'", "SELECT GET_LOCK(@l, 9)", "SELECT RELEASE_LOCK('job')"}},
		{1, []string{symfonyLock, symfonyLock}},
		{0, []string{symfonyLock, "DO RELEASE_LOCK(?) <- job"}},
		{1, []string{"SELECT COALESCE(GET_LOCK('job', 9), 0) AS x", "SELECT COALESCE(GET_LOCK('taken', 0), 0)"}},
		{1, []string{`SELECT GET_LOCK(SUBSTRING(CONCAT(DATABASE(), "job"), 2, 64), 9)`, "SET sql_mode = ANSI", "USE information_schema"}},
		{1, []string{fmt.Sprintf(mediaWikiLock, "'job'"), fmt.Sprintf(mediaWikiLock, "'taken'")}},
		{1, []string{fmt.Sprintf(mediaWikiLock, "?") + " <- job", fmt.Sprintf(mediaWikiLock, "?") + " <- taken"}},
		{-1, []string{"SELECT IF(GET_LOCK('job', 9), UNIX_TIMESTAMP(NULL), NULL)"}},
		{-1, []string{"SELECT IF(TRUE, 1, GET_LOCK('job', 9))"}},
		{-1, []string{"DO GET_LOCK('job', 9)"}},
		{-1, []string{"SELECT GET_LOCK('job', 9)", "DO RELEASE_LOCK(CONCAT('j', 'ob'))"}},
		{-1, []string{"SELECT GET_LOCK('job', 9)", "SELECT RELEASE_LOCK(v) FROM k LIMIT 1"}},
	} {
		holder, _ := n.connect(n.master+i, c.statements...)
		rival, _ := n.connect(n.master + 1)
		n.failOver()
		if got := n.ask(rival, "SELECT GET_LOCK('job', 0)"); c.levels > 0 && got != "0" {
			t.Errorf("%q: the rival got %s", c.statements, got)
		}
		got := n.ask(holder, "ROLLBACK") + n.ask(holder, "SELECT RELEASE_ALL_LOCKS()")
		if closed := strings.HasPrefix(got, "error"); closed != (c.levels < 0) || (!closed && got != fmt.Sprint(c.levels)) {
			t.Errorf("%q: got %s, want %d", c.statements, got, c.levels)
		}
		rival.Close()
		holder.Close()
	}
}

func TestTransactionContinuesAfterWrappedLockCall(t *testing.T) {
	n := startClaimingNodes(t)
	holder, _ := n.connect(2, "BEGIN", "INSERT INTO t.r (id) VALUES (1)", "SELECT COALESCE(GET_LOCK('first', 0), 0)",
		"SELECT IF(GET_LOCK('second', 0), UNIX_TIMESTAMP(SYSDATE(6)), NULL)")
	n.failOver()
	if got := n.ask(holder, "COMMIT") + n.ask(holder, "SELECT RELEASE_ALL_LOCKS()"); got != "2" {
		t.Errorf("got %s, want a commit and 2 locks", got)
	}
}

// The holder's node loses only its connection. A rival uses the lock, and then the master fails.
func TestLockIsNotReclaimedAfterTheOldMasterHasReleasedIt(t *testing.T) {
	n := startClaimingNodes(t)
	holder, _ := n.connect(2, "SELECT GET_LOCK('cut', 0)")
	n.all[2].SetRoute(None("cut off"))
	n.all[2].Cut("cut off")
	if _, got := n.connect(0, "SELECT GET_LOCK('cut', 60)", "SELECT RELEASE_LOCK('cut')"); got != "1" {
		t.Fatalf("the rival got %s", got)
	}
	n.failOver()
	if got := n.ask(holder, "SELECT 1"); got == "1" {
		t.Error("the holder's session has continued")
	}
}

func TestInterruptedReleaseSucceeds(t *testing.T) {
	n := startClaimingNodes(t)
	holder, _ := n.connect(2, "SELECT GET_LOCK('kept', 0)", "SELECT GET_LOCK('released', 0)")
	n.serving.Store(0) // the master withholds its responses
	answer := make(chan string)
	go func() { answer <- n.ask(holder, "SELECT RELEASE_LOCK('released')") }()
	n.exec(t, "DO GET_LOCK('released', 60)")
	n.failOver()
	if got := <-answer; got+n.ask(holder, "SELECT RELEASE_ALL_LOCKS()") != "11" {
		t.Errorf("the release has returned %s, or the other lock is lost", got)
	}
}

func TestLockIsNotReclaimedAfterKillWithUnknownTarget(t *testing.T) {
	n := startClaimingNodes(t)
	holder, _ := n.connect(2, "SELECT GET_LOCK('suspected', 0)")
	n.all[2].ExpectKill(Kill{Indirect: true})
	n.failOver()
	if got := n.ask(holder, "SELECT 1"); got == "1" {
		t.Error("the holder's session has continued")
	}
}

func TestFailedStatementCostsNoSession(t *testing.T) {
	n := startClaimingNodes(t)
	const insert = "INSERT INTO t.r (id) VALUES (1)"
	n.exec(t, insert)
	for i, statements := range [][]string{
		{"PREPARE s FROM '" + insert + "'", "!EXECUTE s"},
		{"SET autocommit = 0", "SET TRANSACTION ISOLATION LEVEL READ COMMITTED", "!" + insert},
	} {
		conn, _ := n.connect(i, statements...)
		n.failOver()
		if !n.continues(conn) {
			t.Errorf("%q: the session has got error 1213", statements)
		}
	}
}

// The trigger assigns its variable once. A session that never pauses must keep that value too.
func TestVariableOfTriggerSurvivesFailover(t *testing.T) {
	s := realMysqld(t)
	s.exec(t, "CREATE TABLE t.leases (id INT PRIMARY KEY, n INT)")
	t.Cleanup(func() { s.exec(t, "DROP TABLE t.leases") })
	s.exec(t, "CREATE TRIGGER t.first BEFORE INSERT ON t.leases FOR EACH ROW IF (@first IS NULL) THEN SET @first = NEW.n; ELSE SET NEW.n = @first; END IF")
	n := startClaimingNodes(t)
	saves := countStatements(t, savesVariables)
	for _, busy := range []bool{false, true} {
		conn, _ := n.connect(2, "DELETE FROM leases")
		before := saves()
		n.ask(conn, "INSERT INTO leases VALUES (1, 7)")
		testenv.Eventually(t, "the variable is saved", func() bool {
			if busy {
				n.ask(conn, "REPLACE INTO leases VALUES (1, 8), (2, 8)") // its count prevents a save while the session is idle
			}
			return saves() > before
		})
		n.ask(conn, "INSERT INTO leases VALUES (4, 8)")
		n.failOver()
		if got := n.ask(conn, "INSERT INTO leases VALUES (3, 9)") + n.ask(conn, "SELECT MAX(n) FROM leases"); got != "7" {
			t.Errorf("busy %v: got %s", busy, got)
		}
		conn.Close()
	}
}
