package applier

import (
	"database/sql"
	"errors"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest/sqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/reconnect"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
)

func prepare(t *testing.T, s *Server, id string, row int) {
	t.Helper()
	conn, err := s.DB().Conn(sqltest.Context(t))
	if err != nil {
		t.Fatal(err)
	}
	defer reconnect.Discard(conn)
	for _, q := range []string{"XA START " + id, "INSERT INTO d.t VALUES (?)", "XA END " + id, "XA PREPARE " + id} {
		var args []any
		if strings.Contains(q, "?") {
			args = []any{row}
		}
		if _, err := conn.ExecContext(sqltest.Context(t), q, args...); err != nil {
			t.Fatalf("%s: %v", q, err)
		}
	}
}

func prepared(t *testing.T, s *Server) []binlog.XAID {
	t.Helper()
	list, err := s.Prepared(sqltest.Context(t))
	if err != nil {
		t.Fatal(err)
	}
	slices.SortFunc(list, func(x, y binlog.XAID) int { return strings.Compare(x.String(), y.String()) })
	return list
}

// Before promotion, a replica calls AdoptPrepared to record its prepared XA transactions in its own
// binary log. The transactions then survive a kill, and their commit or rollback is written to the
// binary log.
func TestPreparedXATransactionsSurviveReplicaPromotion(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	source, replica := pair(t)
	sqltest.Exec(t, source, "CREATE DATABASE d")
	sqltest.Exec(t, source, "CREATE TABLE d.t (a INT PRIMARY KEY)")
	prepare(t, source, "'commit'", 1)
	prepare(t, source, "'rollback12','branch',99", 2)
	prepare(t, source, "X'00ff27ff00ff00ff00','',77", 3)
	prepare(t, source, "X'00ff28ff00ff00ff01','',77", 5)
	prepare(t, source, "'done'", 4)
	sqltest.Exec(t, source, "XA COMMIT 'done'")
	caughtUp(t, source, replica)
	want := prepared(t, source)
	if len(want) != 4 {
		t.Fatalf("prepared: %v", want)
	}
	if _, err := replica.AdoptPrepared(sqltest.Context(t)); err == nil {
		t.Fatal("a replica that replicates was restarted")
	}
	if err := replica.Replica.Stop(sqltest.Context(t), true); err != nil {
		t.Fatal(err)
	}
	restarted, err := replica.AdoptPrepared(sqltest.Context(t))
	if err != nil || !restarted {
		t.Fatalf("restarted %v, %v", restarted, err)
	}
	if got := prepared(t, replica); !slices.Equal(got, want) {
		t.Errorf("prepared %v, want %v", got, want)
	}
	before := sqltest.Executed(t, source)
	if got := sqltest.Executed(t, replica); got != before {
		t.Errorf("executed %s, want %s", got, before)
	}
	if err := replica.Kill(); err != nil {
		t.Fatal(err)
	}
	sqltest.Start(t, replica)
	if got := prepared(t, replica); !slices.Equal(got, want) {
		t.Errorf("after a kill prepared %v, want %v", got, want)
	}
	if got := sqltest.Executed(t, replica); got != before {
		t.Errorf("after a kill executed %s, want %s", got, before)
	}
	sqltest.SetWritable(t, replica, true)
	sqltest.Exec(t, replica, "XA COMMIT 'commit'")
	sqltest.Exec(t, replica, "XA ROLLBACK 'rollback12','branch',99")
	set, err := gtid.ParseSet(sqltest.Executed(t, replica))
	if err != nil {
		t.Fatal(err)
	}
	old, _ := gtid.ParseSet(before)
	set.Subtract(old)
	if set.Count() != 2 {
		t.Errorf("the decisions are %d transactions, want 2", set.Count())
	}
	if restarted, err := source.AdoptPrepared(sqltest.Context(t)); err == nil || restarted {
		t.Errorf("a writable server: restarted %v, %v", restarted, err)
	}
}

// A prepared XA transaction can hold a metadata lock on a table that it has not changed, for
// example if a trigger's DELETE matched no rows. A restart of the master releases that lock, so DDL
// on the table can be logged before the XA COMMIT or XA ROLLBACK. A replica still holds the lock,
// and must roll back the prepared transaction to apply the DDL.
func TestReplicaRollsBackPreparedXATransactionThatBlocksDDL(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	ctx := sqltest.Context(t)
	source, replica := pairWith(t, sqltest.Config{})
	for _, q := range []string{
		"CREATE DATABASE d", "CREATE TABLE d.t (a INT PRIMARY KEY)", "CREATE TABLE d.u (a INT PRIMARY KEY)",
		"CREATE TRIGGER d.idle AFTER INSERT ON d.t FOR EACH ROW DELETE FROM d.u",
	} {
		sqltest.Exec(t, source, q)
	}
	prepare(t, source, "'x'", 1)
	caughtUp(t, source, replica)
	if waits, err := replica.WaitsForPrepared(ctx); waits || err != nil {
		t.Errorf("an idle applier waits: %v, %v", waits, err)
	}
	unlogged := func(conn *sql.Conn) error { return sqladmin.ExecOn(ctx, conn, "release the locks", "XA ROLLBACK 'x'") }
	if err := source.WriteLocally(ctx, unlogged); err != nil {
		t.Fatal(err)
	}
	sqltest.Exec(t, source, "ALTER TABLE d.u ADD b INT")
	testenv.Eventually(t, "the applier waits for the prepared transaction", func() bool {
		waits, _ := replica.WaitsForPrepared(ctx)
		return waits
	})
	if err := replica.EvictPrepared(ctx); err != nil {
		t.Fatal(err)
	}
	caughtUp(t, source, replica)
}

// This test covers a defect of MySQL: crash recovery confuses XA identifiers that have different
// format IDs.
func TestPreparedXATransactionsWithManyFormatIDsAreRecovered(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	source, replica := pair(t)
	sqltest.Exec(t, source, "CREATE DATABASE d")
	sqltest.Exec(t, source, "CREATE TABLE d.t (a INT PRIMARY KEY)")
	random := rand.New(rand.NewPCG(1, 2))
	logged := map[string]gtid.GTID{}
	for n := range 60 {
		x := binlog.XAID{
			Format: []int32{0, 1, 9752, 131077, math.MaxInt32}[random.IntN(5)],
			Global: strings.Repeat("\x00", random.IntN(3)) + strconv.Itoa(n), Branch: strings.Repeat("b", random.IntN(3)),
		}
		before := executedSet(t, source)
		prepare(t, source, x.String(), n)
		added := executedSet(t, source)
		added.Subtract(before)
		logged[x.String()] = slices.Collect(added.All())[0]
	}
	caughtUp(t, source, replica)
	want := prepared(t, source)
	if err := replica.Replica.Stop(sqltest.Context(t), true); err != nil {
		t.Fatal(err)
	}
	if _, err := replica.AdoptPrepared(sqltest.Context(t)); err != nil || !slices.Equal(prepared(t, replica), want) {
		t.Fatalf("promoted with %v, %v; want %v", prepared(t, replica), err, want)
	}

	// Crash the master. Its crash recovery rolls back some prepared transactions, but keeps their
	// GTIDs. Those GTIDs must be removed from gtid_executed.
	prepare(t, source, "'not in the log'", 100)
	if err := source.Kill(); err != nil {
		t.Fatal(err)
	}
	sqltest.Start(t, source)
	all, left := executedSet(t, source), prepared(t, source)
	for id, g := range logged {
		if !slices.ContainsFunc(left, func(x binlog.XAID) bool { return x.String() == id }) {
			lost := &gtid.Set{}
			lost.Add(g)
			all.Subtract(lost)
		}
	}
	if err := source.ReconcilePrepared(sqltest.Context(t), logged); !errors.Is(err, ErrPreparedLost) {
		t.Fatalf("got %v, want %v", err, ErrPreparedLost)
	}
	sqltest.Start(t, source)
	if got := sqltest.Executed(t, source); got != all.String() {
		t.Errorf("executed %s, want %s", got, all)
	}
	for _, x := range prepared(t, source) {
		if _, ok := logged[x.String()]; !ok {
			t.Errorf("%v is prepared", x)
		}
	}
}

func executedSet(t *testing.T, s *Server) *gtid.Set {
	t.Helper()
	set, err := gtid.ParseSet(sqltest.Executed(t, s))
	if err != nil {
		t.Fatal(err)
	}
	return set
}

// AdoptPrepared restarts the server with a binary log that declares all earlier GTIDs as executed.
// The rows of those transactions must survive the restart, even if InnoDB had not yet written them
// to its redo log.
func TestRestartBeforePromotionLosesNoCommit(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	s := startServer(t, sqltest.Config{})
	sqltest.SetWritable(t, s, true)
	sqltest.Exec(t, s, "CREATE DATABASE d")
	sqltest.Exec(t, s, "CREATE TABLE d.t (a INT PRIMARY KEY)")
	prepare(t, s, "'open'", 0)
	sqltest.Exec(t, s, "SET GLOBAL innodb_flush_log_at_trx_commit = 0, GLOBAL innodb_flush_log_at_timeout = 2700")
	sqltest.Exec(t, s, "INSERT INTO d.t VALUES (1)")
	sqltest.Exec(t, s, "SET GLOBAL super_read_only = ON")
	if restarted, err := s.AdoptPrepared(sqltest.Context(t)); err != nil || !restarted {
		t.Fatalf("restarted %v, %v", restarted, err)
	}
	if rows := sqltest.Scan[int](t, s, "SELECT COUNT(*) FROM d.t"); rows != 1 {
		t.Errorf("%d committed rows after the restart, want 1", rows)
	}
}
