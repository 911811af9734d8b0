package migration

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

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/harness/inventory"
	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// After a migration, the former source server replicates from the cluster, during a normal workload
// and a failover. Its replication then stops at a statement that it cannot apply, and the test
// removes the cause. Finally, 'phxsql import failback finish' makes the former source server writable
// again, with the same data as the cluster.
func TestFailbackReturnsWritesToSourceServer(t *testing.T) {
	testenv.OnlyFull(t)
	fixture.Parallel(t)
	for _, series := range []string{"5.7", "8.0", "8.4"} {
		for _, gtids := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s,gtids=%v", series, gtids), func(t *testing.T) {
				if series != "5.7" || gtids {
					testenv.OnlyLong(t)
				}
				newFailbackRun(t, series, gtids).run()
			})
		}
	}
}

type failbackRun struct {
	t       *testing.T
	ctx     context.Context
	legacy  bool // the source is MySQL 5.7
	gtids   bool
	tls     string // the flag --tls
	source  *mysqltest.Server
	cluster *drill.Cluster
}

func newFailbackRun(t *testing.T, series string, gtids bool) *failbackRun {
	// Deliberately use server ID 1, which a cluster member also has.
	args := []string{"--server-id=1", "--log-bin=old", "--binlog-format=ROW", "--event-scheduler=ON", "--secure-file-priv=" + t.TempDir()}
	if gtids {
		args = append(args, "--gtid-mode=ON", "--enforce-gtid-consistency=ON")
	}
	r := &failbackRun{t: t, ctx: fixture.Timeout(t, 10*time.Minute), legacy: series == "5.7", gtids: gtids, tls: tlsFlag(series)}
	r.source = mysqltest.Start(t, mysqltest.Options{Template: mysqltest.Template{Engine: mysqltest.Series(t, series)}, TCP: true, Args: args})
	r.source.Exec(t, "CREATE USER mover IDENTIFIED BY 'secret-1', app IDENTIFIED BY 'secret-2'", "GRANT ALL ON *.* TO mover",
		"CREATE USER web IDENTIFIED BY 'secret-1', retired IDENTIFIED BY 'secret-1'", "GRANT INSERT ON shop.* TO web, retired",
		"CREATE DATABASE shop", "CREATE TABLE shop.t (id INT PRIMARY KEY)", "INSERT INTO shop.t VALUES (1)",
		"CREATE EVENT shop.daily ON SCHEDULE EVERY 1 DAY STARTS '2037-01-01' DO SELECT 1",
		"CREATE TABLE shop.halves (id INT PRIMARY KEY, half DOUBLE AS (id / 2) STORED)",
		"CREATE DATABASE archive", "CREATE TABLE archive.log (id INT PRIMARY KEY)", "INSERT INTO archive.log VALUES (1)")
	nodes := 1
	if gtids {
		nodes = 3
	}
	r.cluster = fixture.Start(t, drill.Options{Nodes: nodes})
	fixture.ImportPassword(r.cluster, "secret-1")
	return r
}

func (r *failbackRun) run() {
	t, to := r.t, "mover@"+r.source.Addr
	copied := fixture.PlantEvents(t, r.source.DB, "ev_copied", "mover")
	fixture.MustRun(t, r.ctx, r.cluster, "import", "--source", to, r.tls, "--exclude", "archive.log")
	replicated := fixture.PlantEvents(t, r.source.DB, "ev_replicated", "mover")
	r.source.Exec(t, "SET GLOBAL super_read_only = ON")
	if out, err := r.cluster.Run(r.ctx, "import", "finish"); err != nil || strings.Contains(out, "read_only_not_persisted") != r.legacy {
		t.Fatalf("%v\n%s", err, out)
	}
	r.write("INSERT INTO shop.t VALUES (2)")
	cluster := fixture.OpenAs(t, r.cluster.Nodes[0].RW, r.cluster.User, r.cluster.Password)
	copied.Check(cluster)
	replicated.Check(cluster)
	r.source.Exec(t, "FLUSH BINARY LOGS", "FLUSH PRIVILEGES") // MySQL logs FLUSH PRIVILEGES even on a read-only server
	r.refused("has committed transactions since the cut-over", "import", "failback", "start", "--source", to)
	r.source.Exec(t, "CHANGE REPLICATION FILTER REPLICATE_IGNORE_DB = (shop)")
	r.refused("replicate_ignore_db = shop", "import", "failback", "start", "--source", to, "--accept", "source_changes")
	r.source.Exec(t, "CHANGE REPLICATION FILTER REPLICATE_IGNORE_DB = ()")
	r.refused("has committed transactions since the cut-over", "import", "failback", "start", "--source", to) // the refusal has left no channel behind
	if !r.legacy {
		r.replicateManually()
	}
	r.source.Exec(t, "SET GLOBAL super_read_only = OFF", "SET sql_log_bin = 0",
		"CREATE USER blind IDENTIFIED BY 'secret-1'", "GRANT SUPER, RELOAD ON *.* TO blind",
		"SET sql_log_bin = 1", "SET GLOBAL super_read_only = ON")
	if _, err := r.cluster.Run(r.ctx, "import", "failback", "start",
		"--source", "blind@"+r.source.Addr); err == nil || !strings.Contains(err.Error(), "EVENT") {
		t.Errorf("an account that cannot see the events: %v", err)
	}
	out, err := r.cluster.Run(r.ctx, "import", "failback", "start", "--source", to, "--accept", "source_changes")
	if err != nil || !strings.Contains(out, "failback_excluded") || !strings.Contains(out, "shop.halves.half") ||
		strings.Contains(out, "failback_collation") != r.legacy {
		t.Fatalf("%v\n%s", err, out)
	}
	r.refusedIfChangesAreDiscarded(to)
	r.excludedTableSurvives()
	r.write(failbackWork...)
	returned := fixture.PlantEvents(t, cluster, "ev_returned", "mover")
	if !r.legacy || !r.gtids {
		r.write("CREATE TABLE shop.copied AS SELECT id, note FROM shop.parent")
	}
	r.failOver()
	r.write("INSERT INTO shop.t (id) VALUES (3)")
	r.refusedAfterApplyError(to)
	fixture.MustRun(t, r.ctx, r.cluster, "import", "failback", "start", "--source", to) // the source server resumes from its current position
	r.write("INSERT INTO shop.t (id) VALUES (4)")
	if r.legacy { // stop replication before the restart, because by default a replica without GTIDs is not crash-safe
		r.source.Exec(t, "STOP SLAVE")
	} else if !r.gtids {
		r.source.Exec(t, "STOP REPLICA")
	}
	if err := r.source.Restart(r.ctx); err != nil {
		t.Fatal(err)
	}
	r.lockedOnSource(r.legacy) // MySQL 5.7 has forgotten super_read_only
	if r.legacy {
		r.source.Exec(t, "SET GLOBAL super_read_only = ON")
	}
	r.write("ALTER USER retired ACCOUNT LOCK")
	r.write("INSERT INTO shop.t (id) VALUES (5)", "CREATE DEFINER = ghost TRIGGER shop.orphan BEFORE DELETE ON shop.halves FOR EACH ROW DO 1")
	testenv.EventuallyNil(t, "the failback", func() error { // retry, because the failback is refused until the source server has reconnected
		out, err := r.cluster.Run(r.ctx, "import", "failback", "finish", "--source", to)
		if err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		if !strings.Contains(out, "trigger shop.orphan (ghost@%)") || strings.Contains(out, "shop.daily") {
			t.Errorf("the missing definer is not reported:\n%s", out)
		}
		return nil
	})
	r.verify()
	r.lockedOnSource(false)
	for _, events := range []fixture.EventProbe{copied, replicated, returned} {
		events.Check(r.source.DB)
	}
	r.refused("another server has taken over", "read-only", "off")
	fixture.MustRun(t, r.ctx, r.cluster, "read-only", "off", "--accept", "split_brain")
	r.copiedEventStaysDisabled(to)
}

// refused runs a command that must fail with the given message.
func (r *failbackRun) refused(message string, args ...string) {
	r.t.Helper()
	if out, err := r.cluster.Run(r.ctx, args...); err == nil || !strings.Contains(err.Error(), message) {
		r.t.Fatalf("%v is not refused with %q: %v\n%s", args, message, err, out)
	}
}

// lockedOnSource checks whether the application's account is locked on the source server.
func (r *failbackRun) lockedOnSource(want bool) {
	r.t.Helper()
	db := fixture.OpenAs(r.t, r.source.Addr, "web", "secret-1")
	defer db.Close()
	if _, err := db.ExecContext(r.ctx, "DO 1"); wire.HasCode(err, wire.CodeAccountLocked) != want || (!want && err != nil) {
		r.t.Fatalf("a login at the source server: %v", err)
	}
}

// refusedIfChangesAreDiscarded changes the options of the source server while it replicates.
func (r *failbackRun) refusedIfChangesAreDiscarded(to string) {
	replica := "REPLICA"
	if r.legacy {
		replica = "SLAVE"
	}
	set := func(tables, mode string) {
		r.source.Exec(r.t, "STOP "+replica+" SQL_THREAD", "CHANGE REPLICATION FILTER REPLICATE_WILD_IGNORE_TABLE = ("+tables+")",
			"SET GLOBAL "+replica+"_exec_mode = "+mode, "START "+replica+" SQL_THREAD")
	}
	set("'none.%'", "IDEMPOTENT")
	r.refused("replica_exec_mode = IDEMPOTENT, replicate_wild_ignore_table = none.%", "import", "failback", "finish", "--source", to)
	r.refused("replicate_wild_ignore_table", "import", "failback", "start", "--source", to)
	set("", "STRICT")
}

// excludedTableSurvives drops a database in the cluster. On the source server, that database also
// has a table that was excluded from the import. Replication to the source server must stop at the
// DROP DATABASE instead of deleting that table, and must continue after the operator skips the
// statement.
func (r *failbackRun) excludedTableSurvives() {
	const marker = "excluded_from_import # DROP DATABASE archive"
	db := fixture.OpenAs(r.t, r.cluster.Nodes[0].RW, r.cluster.User, r.cluster.Password)
	defer db.Close()
	before := r.value(db, "SELECT @@GLOBAL.gtid_executed")
	r.write("DROP DATABASE archive")
	recent := r.value(db, "SELECT GTID_SUBTRACT(@@GLOBAL.gtid_executed, '"+before+"')")
	r.awaitError(marker)
	if rows := r.value(r.source.DB, "SELECT COUNT(*) FROM archive.log"); rows != "1" {
		r.t.Fatalf("the excluded table has %s rows", rows)
	}
	stop := "STOP REPLICA"
	skip := []string{"SET GLOBAL sql_replica_skip_counter = 1"}
	start := "START REPLICA"
	if r.legacy {
		stop = "STOP SLAVE"
		skip = []string{"SET GLOBAL sql_slave_skip_counter = 1"}
		start = "START SLAVE"
	}
	if r.gtids {
		failed := regexp.MustCompile(`^[^:]+:\d+`).FindString(r.value(r.source.DB, "SELECT GTID_SUBTRACT('"+recent+"', @@GLOBAL.gtid_executed)"))
		skip = []string{"SET gtid_next = '" + failed + "'", "BEGIN", "COMMIT", "SET gtid_next = AUTOMATIC"}
	}
	r.source.Exec(r.t, slices.Concat([]string{stop, "SET GLOBAL super_read_only = OFF"}, skip,
		[]string{"SET sql_log_bin = 0", "DROP DATABASE archive", "SET sql_log_bin = 1", "SET GLOBAL super_read_only = ON", start})...)
}

// copiedEventStaysDisabled imports a scheduled event with --copy-only. The event must be DISABLED
// on the cluster, because it keeps running on the source server.
func (r *failbackRun) copiedEventStaysDisabled(from string) {
	r.source.Exec(r.t, "CREATE DATABASE jobs", "CREATE DEFINER = mover EVENT jobs.mail ON SCHEDULE EVERY 1 DAY STARTS '2037-01-01' DO SELECT 1")
	fixture.MustRun(r.t, r.ctx, r.cluster, "import", "--source", from, r.tls, "--copy-only", "--include", "jobs")
	db := fixture.OpenAs(r.t, r.cluster.Nodes[0].RW, r.cluster.User, r.cluster.Password)
	if status := r.value(db, "SELECT status FROM information_schema.events WHERE event_schema = 'jobs'"); status != "DISABLED" {
		r.t.Errorf("the copied event is %s", status)
	}
}

// failbackWork holds typical statements of applications and administrators. The test runs them on
// the cluster.
var failbackWork = []string{
	`CREATE TABLE shop.parent (id INT PRIMARY KEY, note VARCHAR(20), j JSON, d DECIMAL(10, 2), f FLOAT, g GEOMETRY, b LONGBLOB, e ENUM('a', 'b'),
		bits BIT(9), at DATETIME(6), ts TIMESTAMP(3) NULL, span TIME(2), y YEAR, v INT AS (id + 1)) CHARSET utf8mb4 COLLATE = utf8mb4_0900_ai_ci`,
	"CREATE TABLE shop.ring (id INT PRIMARY KEY, p INT, FOREIGN KEY (p) REFERENCES shop.ring (id) ON DELETE CASCADE)",
	"INSERT INTO shop.ring (id) VALUES (1), (2), (3), (4)", "UPDATE shop.ring SET p = id % 3 + 1 WHERE id < 4",
	"DELETE FROM shop.ring WHERE id = 1", // MySQL 9.7 logs this row twice
	"CREATE TABLE shop.child (id INT PRIMARY KEY, parent INT, FOREIGN KEY (parent) REFERENCES shop.parent (id) ON DELETE CASCADE ON UPDATE SET NULL)",
	`INSERT INTO shop.parent VALUES (1, '😀', '{"a": [1, 2.5, "ü"]}', 1.5, 1e-7, POINT(1, 2), REPEAT('x', 3000000), 'b', b'101', '2001-02-03 04:05:06.7',
		'2001-02-03 04:05:06.7', '-01:02:03.4', 2001, DEFAULT)`,
	"INSERT INTO shop.parent (id) VALUES (2), (3)", "INSERT INTO shop.child VALUES (1, 1), (2, 2), (3, 3)",
	"DELETE FROM shop.parent WHERE id = 2", "UPDATE shop.parent SET id = 4 WHERE id = 3",
	"UPDATE shop.parent SET j = JSON_SET(j, '$.a', 1), b = 'y' WHERE id = 1",
	"CREATE DATABASE other", "CREATE TABLE other.parts (a VARCHAR(10) PRIMARY KEY) PARTITION BY KEY () PARTITIONS 2",
	"INSERT INTO other.parts VALUES ('ü'), ('z')", "UPDATE other.parts SET a = 'y' WHERE a = 'z'",
	"ALTER TABLE shop.t ADD note TEXT", "RENAME TABLE shop.child TO shop.children", "ANALYZE TABLE shop.t",
	"CREATE DEFINER = mover VIEW shop.ids AS SELECT id FROM shop.t",
	"CREATE DEFINER = mover TRIGGER shop.noted BEFORE INSERT ON shop.t FOR EACH ROW SET NEW.note = 'x'",
	"CREATE DEFINER = mover EVENT shop.added ON SCHEDULE EVERY 1 DAY STARTS '2037-01-01' DO SELECT 1",
	"CREATE DEFINER = mover EVENT shop.off ON SCHEDULE EVERY 1 DAY STARTS '2037-01-01' DISABLE DO SELECT 1",
	"CREATE DATABASE phxsql_import", "CREATE TABLE phxsql_import.own (id INT PRIMARY KEY)",
	"INSERT INTO phxsql_import.own VALUES (1)", "DROP DATABASE phxsql_import",
	"SET NAMES latin1", "CREATE DEFINER = mover PROCEDURE shop.`caf\xe9`() DO 1", "SET NAMES utf8mb4",
	"GRANT SELECT ON shop.* TO app", "GRANT RELOAD, REPLICATION SLAVE, PROCESS ON *.* TO app", "REVOKE RELOAD ON *.* FROM app",
}

func (r *failbackRun) write(statements ...string) {
	r.t.Helper()
	if err := r.cluster.Exec(r.ctx, statements...); err != nil {
		r.t.Fatal(err)
	}
}

// replicateManually makes the source server a replica of the cluster with CHANGE REPLICATION
// SOURCE, as the PhxSQL manual describes. The source server already has all data from before the
// cut-over, so the cluster must never send it those transactions. The cluster must refuse a file
// position before the cut-over. With SOURCE_AUTO_POSITION, it must skip those transactions.
func (r *failbackRun) replicateManually() {
	st, err := api.GetFollowStatus.Call(r.ctx, r.cluster.API())
	if err != nil {
		r.t.Fatal(err)
	}
	host, port, _ := net.SplitHostPort(r.cluster.Nodes[0].RW)
	change := fmt.Sprintf("CHANGE REPLICATION SOURCE TO SOURCE_HOST = '%s', SOURCE_PORT = %s, "+
		"SOURCE_USER = 'mover', SOURCE_PASSWORD = 'secret-1', GET_SOURCE_PUBLIC_KEY = 1", host, port)
	r.source.Exec(r.t, change, "START REPLICA")
	r.awaitError("replicate from the position of the cut-over")
	if r.gtids {
		change += ", SOURCE_AUTO_POSITION = 1"
	} else {
		change += fmt.Sprintf(", SOURCE_LOG_FILE = '%s', SOURCE_LOG_POS = %d", st.Ended.File, st.Ended.Position)
	}
	r.source.Exec(r.t, "STOP REPLICA", change, "START REPLICA")
	testenv.Eventually(r.t, "the row", func() bool { return r.value(r.source.DB, "SELECT MAX(id) FROM shop.t") == "2" })
}

func (r *failbackRun) awaitError(text string) {
	testenv.Eventually(r.t, "the error "+text, func() bool { return strings.Contains(r.source.Log(), text) })
}

func (r *failbackRun) failOver() {
	master, err := r.cluster.Master(r.ctx)
	if err == nil {
		err = master.KillServer()
	}
	if err != nil {
		r.t.Fatal(err)
	}
	testenv.EventuallyNil(r.t, "a master", func() error { return r.cluster.Exec(r.ctx, "DELETE FROM shop.t WHERE id = 1") })
}

// refusedAfterApplyError runs a statement on the cluster that the source server cannot apply. The
// failback must be refused, and the cluster must stay writable.
func (r *failbackRun) refusedAfterApplyError(to string) {
	r.source.Exec(r.t, "SET GLOBAL super_read_only = OFF", "SET sql_log_bin = 0", "CREATE TABLE shop.clash (id INT)", "SET GLOBAL super_read_only = ON")
	r.write("CREATE TABLE shop.clash (id INT PRIMARY KEY)")
	r.awaitError("CREATE TABLE shop.clash")
	if out, err := r.cluster.Run(r.ctx, "import", "failback", "finish", "--source", to); err == nil || !strings.Contains(err.Error(), "does not replicate") {
		r.t.Fatalf("the failback is not refused: %v\n%s", err, out)
	}
	r.write("INSERT INTO shop.clash VALUES (1)")
	r.source.Exec(r.t, "SET GLOBAL super_read_only = OFF", "SET sql_log_bin = 0", "DROP TABLE shop.clash", "SET GLOBAL super_read_only = ON")
}

func (r *failbackRun) value(db *sql.DB, query string) (value string) {
	r.t.Helper()
	if err := db.QueryRowContext(r.ctx, query).Scan(&value); err != nil {
		r.t.Fatal(err)
	}
	return value
}

func (r *failbackRun) verify() {
	t, db := r.t, fixture.OpenAs(r.t, r.cluster.Nodes[0].RW, r.cluster.User, r.cluster.Password)
	var sides [2]inventory.Inventory
	for i, db := range []*sql.DB{db, r.source.DB} {
		var err error
		if sides[i], err = inventory.Take(r.ctx, db, inventory.Options{Legacy: r.legacy}, inventory.Rows); err != nil {
			t.Fatal(err)
		}
	}
	if err := differences(sides[0], sides[1]); err != nil {
		t.Error(err)
	}
	for query, want := range map[string]string{
		"SELECT GROUP_CONCAT(event_name ORDER BY event_name) FROM information_schema.events WHERE status = 'ENABLED' AND event_name <> 'future'": "added,daily",
		"SELECT HEX(routine_name) FROM information_schema.routines WHERE routine_schema = 'shop'":                                                "636166C3A9",
		"SELECT CONCAT(process_priv, repl_slave_priv, reload_priv) FROM mysql.user WHERE user = 'app'":                                           "YYN",
		"SELECT account_locked FROM mysql.user WHERE user = 'retired'":                                                                           "Y",
		"SELECT COUNT(*) FROM mysql.user WHERE user LIKE 'cluster-%' OR user = 'root' AND host = '%'":                                            "0",
	} {
		if got := r.value(r.source.DB, query); got != want {
			t.Errorf("%s: %s, want %s", query, got, want)
		}
	}
	r.source.Exec(t, "INSERT INTO shop.t (id) VALUES (6)")
	requireReadOnly(t, r.ctx, r.cluster, "INSERT INTO shop.t (id) VALUES (6)")
}
