package proxy

import (
	"database/sql"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/proxy/state"
)

// continues rolls the session's transaction back, and reports whether it has survived until then.
func (n *claimingNodes) continues(conn *sql.Conn) bool {
	n.t.Helper()
	defer conn.Close()
	got := n.ask(conn, "SELECT 1 FROM k WHERE FALSE FOR SHARE") + n.ask(conn, "ROLLBACK")
	if got != "" && !strings.HasPrefix(got, "error: Error 1213") {
		n.t.Errorf("the session has got %s", got)
	}
	return got == ""
}

func TestWriteIsReplayedOnlyWithTheSameInputs(t *testing.T) {
	s := realMysqld(t)
	if _, err := s.DB.Exec(`CREATE DATABASE tenant; CREATE TABLE tenant.k LIKE t.k; CREATE TABLE tenant.r (n INT); GRANT ALL ON tenant.* TO sha2@localhost;
		CREATE TABLE tenant.child (id INT PRIMARY KEY, k BIGINT, FOREIGN KEY (k) REFERENCES t.k (id));
		CREATE FUNCTION tenant.own() RETURNS INT READS SQL DATA RETURN (SELECT MIN(id) FROM k)`); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		s.exec(t, "DROP DATABASE tenant")
		s.exec(t, "REVOKE ALL ON tenant.* FROM sha2@localhost")
	})
	n := startClaimingNodes(t)
	n.exec(t, "INSERT INTO t.r (id, u, n) VALUES (1, 1, 0)")
	const repeatable, committed = "REPEATABLE READ", "READ COMMITTED"
	const uncommitted = "READ UNCOMMITTED"
	for i, c := range []struct {
		level, statement, changed string
		continues                 bool
	}{
		{repeatable, "INSERT INTO sales (id) VALUES (1)", "k", false},
		{repeatable, "INSERT INTO sales (id) VALUES (1)", "sales r", true},
		{repeatable, "UPDATE r SET n = lowest()", "k", false},
		{repeatable, "SET @p = lowest()", "k", false},
		{repeatable, "SELECT lowest()", "k", true},
		{repeatable, "UPDATE r SET n = (SELECT MIN(id) FROM k)", "k r", true},
		{repeatable, "CALL raise(1)", "r", true},
		{repeatable, "CALL raise(1)", "raise", false},
		{repeatable, "CALL raise((SELECT MIN(id) FROM k))", "r", true},
		{repeatable, "SAVEPOINT s; SET @n = (SELECT n FROM r FOR UPDATE)", "r", true},
		{repeatable, "SAVEPOINT s; SET @n = (SELECT n FROM r FOR UPDATE); ROLLBACK TO s", "r", false},
		{repeatable, "DELETE FROM tenant.r LIMIT 1", "r", true},
		{repeatable, "USE tenant; DELETE FROM r LIMIT 1; USE t", "r", true},
		{repeatable, "USE tenant; DELETE FROM t.r LIMIT 1; USE t", "r", false},
		{repeatable, "USE tenant; DO 1; USE t; DELETE FROM r LIMIT 1", "r", false},
		{repeatable, "UPDATE r SET n = tenant.own()", "k", true},
		{repeatable, "UPDATE tenant.r SET n = t.lowest()", "k", false},
		{committed, "INSERT IGNORE INTO r (id) VALUES (2), (3)", "r", true},
		{committed, "INSERT IGNORE INTO r (id) VALUES (2), (2)", "r k", true},
		{committed, "INSERT IGNORE INTO tenant.child VALUES (1, NULL), (2, -1)", "r", true},
		{committed, "INSERT IGNORE INTO tenant.child VALUES (1, NULL), (2, -1)", "k", false},
		{committed, "INSERT IGNORE INTO audited (id) VALUES (2), (2)", "", false},
		{committed, "UPDATE IGNORE r SET n = 1", "k", false},
		{committed, "CALL raise(1)", "r", false},
		{committed, "UPDATE r SET n = (SELECT MIN(id) FROM k)", "k", false},
		{committed, "UPDATE r SET n = (SELECT MIN(id) FROM k) WHERE r.id = 1", "r", true},
		{committed, "WITH m AS (TABLE k) UPDATE r, m SET n = 1", "k", false},
		{committed, "DELETE r FROM r JOIN k USING (id)", "k", false},
		{committed, "UPDATE r SET n = 1 LIMIT 1", "r", false},
		{committed, "UPDATE r SET n = 1 WHERE id = 1 LIMIT 1", "r", true},
		{repeatable, "DELETE FROM r WHERE n = 0 AND r.u = ? LIMIT 5 <- 1", "r", true},
		{repeatable, "DELETE FROM r WHERE n = 0 LIMIT 1", "r", false},
		{repeatable, "DELETE FROM r WHERE id = 1 OR u = 2 LIMIT 1", "r", false},
		{repeatable, "UPDATE r SET n = (SELECT id FROM k LIMIT 1) WHERE id = 1 LIMIT 1", "k", false},
		{committed, "UPDATE r SET n = 1 WHERE n = 0", "r", true},
		{committed, "INSERT INTO r (u) VALUES (1) ON DUPLICATE KEY UPDATE n = 1", "r", true},
		{committed, "INSERT INTO r (id, u) VALUES (5, 1) ON DUPLICATE KEY UPDATE n = 1", "r", false},
		{committed, "INSERT INTO r (id, u) VALUES (5, 1) ON DUPLICATE KEY UPDATE n = 1", "k", true},
		{committed, "INSERT INTO r (u) VALUES (1) ON DUPLICATE KEY UPDATE n = (SELECT MIN(id) FROM k)", "k", false},
		{committed, "INSERT INTO r (u) VALUES (2) ON DUPLICATE KEY UPDATE n = 1", "r", true},
		{uncommitted, "INSERT INTO r (n) SELECT MIN(id) FROM k", "", false},
		{uncommitted, "DELETE FROM r", "r", true},
	} {
		set := []string{"SET", "SET SESSION"}[i%2] + " TRANSACTION ISOLATION LEVEL " + c.level
		conn, _ := n.connect(i, append([]string{set, "BEGIN"}, strings.Split(c.statement, "; ")...)...)
		n.logChange(strings.Fields(c.changed)...)
		n.failOver()
		if got := n.continues(conn); got != c.continues {
			t.Errorf("%+v: got %t", c, got)
		}
	}
}

// In each of these cases, the given ID would make an upsert update another row, with the same
// response.
func TestUpsertGetsNoIDThatAnotherRowHas(t *testing.T) {
	n := startClaimingNodes(t)
	const update = " ON DUPLICATE KEY UPDATE n = IFNULL(n, 0) + 1"
	reset := []string{"TRUNCATE r", "INSERT INTO r (id, u) VALUES (1, 1), (9, 9)", "SET TRANSACTION ISOLATION LEVEL READ COMMITTED", "BEGIN"}

	// The second row has left the value 11 unused, and a rival takes it.
	conn, _ := n.connect(1, append(reset, "INSERT INTO r (u) VALUES (2), (1)"+update)...)
	n.logChange("r")
	n.failOver("INSERT INTO t.r (id, u) VALUES (11, 11)")
	if n.continues(conn) {
		t.Error("the upsert has updated the rival's row")
	}

	// The reported ID is not a generated one, but that of the last row, and already is
	// LAST_INSERT_ID().
	conn, _ = n.connect(1, append(reset, "INSERT INTO r (u) VALUES (2)", "INSERT INTO r (id, u) VALUES (5, 5), (NULL, 1), (NULL, 2)"+update)...)
	n.failOver()
	if n.continues(conn) {
		t.Error("the upsert has updated one row twice")
	}
}

func TestReadCommittedComparesReadsOnlyAfterTheFirstLock(t *testing.T) {
	n := startClaimingNodes(t)
	n.exec(t, "INSERT INTO t.r (id, n) VALUES (1, 0), (2, 0)")
	const level = "SET SESSION transaction_isolation = 'READ-COMMITTED'"
	const read, write = "SELECT n FROM r WHERE id = 1", "DELETE FROM r WHERE id = 2"
	for want, statements := range map[bool][]string{true: {read, write}, false: {write, read}} {
		conn, _ := n.connect(2, level, "SET autocommit = 0", statements[0], statements[1])
		n.failOver("UPDATE t.r SET n = n + 1 WHERE id = 1")
		if got := n.continues(conn); got != want {
			t.Errorf("%q: got %t", statements, got)
		}
	}
}

func TestProxyLeavesNoSnapshotInTransaction(t *testing.T) {
	n := startClaimingNodes(t)
	const insert, read = "INSERT INTO r () VALUES ()", "SELECT COUNT(*) FROM stamped"
	for i, c := range []struct {
		before []string
		after  string
	}{
		{[]string{"BEGIN", insert}, "DO 0"},
		{[]string{insert, "BEGIN"}, insert + "; DO LAST_INSERT_ID()"},
		{[]string{"SET autocommit = 0", "SET TRANSACTION ISOLATION LEVEL READ COMMITTED", insert}, read},
	} {
		conn, _ := n.connect(i, c.before...)
		n.failOver()
		first := n.ask(conn, c.after)
		n.exec(t, fmt.Sprintf("INSERT INTO t.stamped (id) VALUES (%d)", i))
		if got := n.ask(conn, read); got != fmt.Sprint(i+1) || strings.HasPrefix(first, "error") {
			t.Errorf("%q: got %q, and then %s rows", c, first, got)
		}
		conn.Close()
	}
}

func TestReplayDoesNotTakeTheTimeOfAnotherRow(t *testing.T) {
	n := startClaimingNodes(t)
	conn, _ := n.connect(2, "INSERT INTO r (id) VALUES (1)", "BEGIN", "INSERT INTO r (id) VALUES (2)", "SELECT at FROM r WHERE id = 1")
	defer conn.Close()
	n.failOver()
	if got := n.ask(conn, "SELECT b.at > a.at FROM r a, r b WHERE a.id = 1 AND b.id = 2"); got != "1" {
		t.Errorf("the second row is not later: %s", got)
	}
}

func TestStatementsOfOneNodeAreReplayedInOrder(t *testing.T) {
	n := startClaimingNodes(t)
	var workers []*sql.Conn
	for range 8 {
		conn, _ := n.connect(2, "INSERT INTO r (n) VALUES (0), (0)", "BEGIN")
		workers = append(workers, conn)
	}
	for range 2 {
		for _, conn := range workers {
			job := n.ask(conn, "SELECT id FROM r WHERE n = 0 ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED")
			if got := n.ask(conn, "UPDATE r SET n = 1 WHERE id = "+job); got != "" {
				t.Fatal(got)
			}
		}
	}
	n.failOver()
	for i, conn := range workers {
		if !n.continues(conn) {
			t.Errorf("worker %d was rolled back", i)
		}
	}
}

// The DELETE of another node overtakes the INSERT, and its gap lock blocks it.
func TestBlockedReplayLosesOnlyItsTransaction(t *testing.T) {
	n := startClaimingNodes(t)
	for role := 1; role <= 2; role++ {
		holder, _ := n.connect(n.master+role, "SELECT GET_LOCK('blocked', 9)", "SET innodb_lock_wait_timeout = 999", "BEGIN",
			"DO SLEEP(1)", "INSERT INTO r () VALUES ()")
		rival, _ := n.connect(n.master, "BEGIN", "DELETE FROM r WHERE id = 500")
		n.failOver()
		if got := n.ask(rival, "SELECT GET_LOCK('blocked', 0)"); got != "0" {
			t.Errorf("the rival got %s", got)
		}
		if n.continues(holder) || !n.continues(rival) || n.rolledBack(state.ReplayBlocked) != uint64(role) {
			t.Errorf("role %d: the holder is not the only blocked session", role)
		}
	}
}

// The master is lost after a rival has committed, and before the victim has got its error.
func TestVictimOfDeadlockIsNotReplayed(t *testing.T) {
	n := startClaimingNodes(t)
	n.exec(t, "INSERT INTO t.r (id, n) VALUES (1, 0), (2, 0), (3, 0), (4, 0)")
	victim, _ := n.connect(2, "BEGIN", "UPDATE r SET n = 1 WHERE id = 1")
	defer victim.Close()
	rival, err := n.DB.Conn(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer rival.Close()
	n.ask(rival, "BEGIN; UPDATE t.r SET n = 2 WHERE id > 1")
	answer := make(chan string)
	go func() { answer <- n.ask(victim, "UPDATE r SET n = 1 WHERE id = 2") }()
	testenv.Eventually(t, "the lock wait", func() bool {
		return n.ask(rival, "SELECT COUNT(*) FROM information_schema.processlist WHERE info LIKE 'UPDATE r SET%'") == "1"
	})
	n.serving.Store(0) // the master withholds its responses
	if got := n.ask(rival, "UPDATE t.r SET n = 2 WHERE id = 1; COMMIT"); got != "" {
		t.Fatal(got)
	}
	n.logChange("r")
	n.failOver()
	if got := <-answer; !strings.HasPrefix(got, "error: Error 1213") {
		t.Errorf("the victim got %q", got)
	}
}

func TestRowLocksOutlastTheMastersWrites(t *testing.T) {
	n := startClaimingNodes(t)
	n.exec(t, "INSERT INTO t.r (id) VALUES (1), (2), (3)")
	for i, statements := range [][]string{
		{"BEGIN", "DELETE FROM r WHERE id = 1"}, {"BEGIN", "DELETE FROM r WHERE id = 2"}, {"SET autocommit = 0", "!INSERT INTO r (id) VALUES (3)"},
	} {
		conn, _ := n.connect(i, statements...)
		defer conn.Close()
	}
	n.serving.Store(0)
	n.all[0].SetRoute(None("planned switchover"))
	n.all[0].Cut("planned switchover")
	var free int
	err := n.DB.QueryRow("DO SLEEP(0.2); SELECT COUNT(*) FROM t.r FOR UPDATE SKIP LOCKED").Scan(&free)
	if holders := n.all[0].LockHolders(); err != nil || free != 0 || len(holders) != 3 {
		t.Errorf("%d rows are free, and the holders are %v: %v", free, holders, err)
	}
	n.failOver()
}

// The replayed query takes much longer than the phase.
func TestLateReplayLosesOnlyItsTransaction(t *testing.T) {
	n := startClaimingNodes(t, func(o *Options) { o.RecoveryTime = 2 * time.Second })
	holder, _ := n.connect(2, "INSERT INTO r (n) VALUES (0)", "SELECT GET_LOCK('late', 9)", "BEGIN", "SELECT SLEEP(n) FROM r")
	defer holder.Close()
	n.failOver("UPDATE t.r SET n = 60")
	if got := n.ask(holder, "COMMIT"); !strings.HasPrefix(got, "error: Error 1213") || n.rolledBack(state.ReplayLate) != 1 {
		t.Errorf("the transaction was not late: %s", got)
	}
	if got := n.ask(holder, "SELECT RELEASE_LOCK('late')"); got != "1" {
		t.Errorf("the lock is lost: %s", got)
	}
}

// The phase ends while the session is being restored, which tolerates the failure of a PREPARE. The
// replay must not begin afterward, because nothing would interrupt it.
func TestClaimThatIsLateDuringRestoreIsNotReplayed(t *testing.T) {
	n := startClaimingNodes(t, func(o *Options) { o.RecoveryTime = time.Second })
	n.exec(t, "CREATE TABLE t.gate (id INT PRIMARY KEY)")
	holder, _ := n.connect(2, "INSERT INTO r (n) VALUES (0)", "PREPARE a FROM 'TABLE gate'", "PREPARE b FROM 'TABLE gate'",
		"BEGIN", "SELECT SLEEP(n) FROM r")
	defer holder.Close()
	rival, err := n.DB.Conn(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer rival.Close()
	n.ask(rival, "BEGIN; SELECT * FROM t.gate")
	defer n.ask(rival, "ROLLBACK")
	go n.DB.Exec("DROP TABLE t.gate") // its waiting lock blocks each PREPARE
	testenv.Eventually(t, "the waiting DROP", func() bool {
		return n.ask(rival, "SELECT COUNT(*) FROM information_schema.processlist WHERE info = 'DROP TABLE t.gate' AND state LIKE 'Waiting%'") == "1"
	})
	n.failOver("UPDATE t.r SET n = 60")
	testenv.Eventually(t, "the end of the claim", func() bool {
		if n.ask(rival, "SELECT COUNT(*) FROM information_schema.processlist WHERE state = 'User sleep' AND info LIKE 'SELECT SLEEP(n)%'") != "0" {
			t.Error("the replay has begun after the recovery phase")
			return true
		}
		return n.rolledBack(state.ReplayLate) == 1
	})
	n.ask(rival, "ROLLBACK")
	if got := n.ask(holder, "COMMIT"); !strings.HasPrefix(got, "error: Error 1213") {
		t.Errorf("the transaction was not lost: %s", got)
	}
}
