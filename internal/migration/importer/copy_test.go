package importer

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/reconnect"
	"github.com/phxsql/phxsql/internal/mysql/table"
)

// edgeCaseSchema creates the unusual objects and values that long-lived servers accumulate.
var edgeCaseSchema = []string{
	"SET SESSION sql_mode = ''",
	"CREATE DATABASE shop CHARACTER SET latin1", "CREATE DATABASE `we``ird db` CHARACTER SET utf8mb4",
	`CREATE TABLE shop.types (id INT UNSIGNED AUTO_INCREMENT PRIMARY KEY, t TINYINT, b BIGINT UNSIGNED, d DECIMAL(30,10), f FLOAT, g DOUBLE, bi BIT(10),
		dt DATETIME(6), ts TIMESTAMP(3) NULL, da DATE, ti TIME(2), y YEAR, c CHAR(5), v VARCHAR(50) CHARACTER SET utf8mb4, bn BINARY(4), vb VARBINARY(20),
		e ENUM('1','0','drei'), s SET('a','b','c'), j JSON, bl LONGBLOB, tx MEDIUMTEXT, p POINT, ge GEOMETRY, sj VARCHAR(20) CHARACTER SET sjis)`,
	`INSERT INTO shop.types VALUES
		(1, -128, 18446744073709551615, 12345678901234567890.0123456789, 0.1, 1.7976931348623157e308, b'1010101010', ` +
		`'2020-02-29 23:59:59.999999', '2020-06-01 12:00:00.123', '0000-00-00',
			'-838:59:59', 2155, 'äöü', '🐬\t\n\\N', x'00010a09', x'5c4e00', '0', 'a,c', ` +
		`'{"a": [1, 2.5, "x\\n", null], "längst": 1e100}', x'00ff5c0a0d1a', 'tab\tnew\nline\\', ` +
		`POINT(1, 2), ST_GeomFromText('LINESTRING(0 0, 1 1.5)'), _utf8mb4'表示ソ'),
		(2, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL),
		(3, 0, 0, 0, -1e-30, 5e-324, 0, '0000-00-00', '0000-00-00', '2020-00-00', 0, 0, '', '', '', '', 'nothing', '', '""', '', '', NULL, NULL, '')`,
	"CREATE TABLE shop.zero (id INT AUTO_INCREMENT PRIMARY KEY, v INT)", "SET SESSION sql_mode = 'NO_AUTO_VALUE_ON_ZERO'",
	"INSERT INTO shop.zero VALUES (0, 0), (-1, 1)", "SET SESSION sql_mode = ''",
	"CREATE TABLE shop.parent (id INT PRIMARY KEY)",
	"CREATE TABLE shop.a_child (id INT PRIMARY KEY, p INT, FOREIGN KEY (p) REFERENCES parent (id) ON DELETE CASCADE)",
	"INSERT INTO shop.parent VALUES (1), (2)", "INSERT INTO shop.a_child VALUES (1, 1), (2, 2)",
	"CREATE TABLE shop.computed (a INT PRIMARY KEY, b INT AS (a * 2) STORED, c INT AS (a + 1) VIRTUAL, KEY (c)) PARTITION BY HASH (a) PARTITIONS 4",
	"INSERT INTO shop.computed (a) VALUES (1), (2), (3)",
	"CREATE TABLE shop.nothing (a INT PRIMARY KEY)", "CREATE TABLE shop.keyless (a VARCHAR(10))", "INSERT INTO shop.keyless VALUES (''), (''), (NULL), ('x')",
	"CREATE TABLE shop.texts (k VARCHAR(20) COLLATE latin1_german1_ci, n INT, PRIMARY KEY (k, n))",
	"INSERT INTO shop.texts VALUES ('ä', 1), ('a', 2), ('Z', 3), ('', 4)",
	"CREATE TABLE `we``ird db`.`sel'ect \"x\"` (`or``der` INT PRIMARY KEY, `gr oup` VARCHAR(10) COMMENT 'it''s CHARACTER SET utf8mb4')",
	"INSERT INTO `we``ird db`.`sel'ect \"x\"` VALUES (1, 'a')",
	"CREATE TABLE shop.large (a INT PRIMARY KEY, b LONGBLOB)", "INSERT INTO shop.large VALUES (1, REPEAT(x'00ff5c0a0d', 20000000)), (2, 'small')",
	"CREATE TABLE shop.my (a INT PRIMARY KEY) ENGINE = MyISAM ROW_FORMAT = COMPACT KEY_BLOCK_SIZE = 1024", "INSERT INTO shop.my VALUES (1)",
	"CREATE TABLE shop.log (what VARCHAR(100) CHARACTER SET utf8mb4)",
	"CREATE TRIGGER shop.note AFTER INSERT ON shop.parent FOR EACH ROW INSERT INTO log VALUES (CONCAT('new ', NEW.id))",
	"CREATE FUNCTION shop.twice(x INT) RETURNS INT DETERMINISTIC RETURN x * 2", "CREATE PROCEDURE shop.files() SELECT LOAD_FILE('/none')",
	"CREATE PROCEDURE shop.hello() SELECT 'hällo' -- it's a comment",
	"CREATE VIEW shop.a_view AS SELECT v FROM shop.b_view", "CREATE VIEW shop.b_view AS SELECT 1 v",
	"CREATE EVENT shop.tidy ON SCHEDULE EVERY 1 SECOND DO DELETE FROM log WHERE what = 'old'",
	"CREATE EVENT shop.off ON SCHEDULE EVERY 1 DAY DISABLE DO DELETE FROM log",
	"CREATE USER joe@'%' IDENTIFIED BY 'secret-1'", "GRANT SELECT, INSERT ON shop.* TO joe@'%'",
	"/*!90200 CREATE LIBRARY shop.Prices LANGUAGE JAVASCRIPT AS 'export const vat = 19' */", "/*!90200 GRANT EXECUTE ON LIBRARY shop.Prices TO joe */",
	"/*!90200 CREATE FUNCTION `we``ird db`.gross() RETURNS INT NO SQL LANGUAGE JAVASCRIPT USING (shop.Prices) AS 'return Prices.vat' */",
	"CREATE USER ann@localhost IDENTIFIED BY 'secret-1'", "GRANT ALL ON *.* TO ann@localhost",
}

// expectedFindings are the findings for a server with edgeCaseSchema and a cluster with default
// settings.
var expectedFindings = map[string]Severity{
	"binlog_row_image": Blocker, "not_innodb": Blocker, "no_primary_key": Warning,
	"removed_functions": Warning, "localhost": Warning, "fewer_privileges": Warning,
	"options": Warning, "max_allowed_packet": Warning, "no_gtids": Note, "time_zone": Blocker, "changes_mysql_schema": Blocker,
	"histograms": Warning, "tablespaces": Note, "password_history": Warning, "password_age": Blocker,
}

// runCheck checks the source server as an import does, and returns the findings by name.
func runCheck(t *testing.T, from *Source, to *Cluster, facts Facts) map[string]Finding {
	t.Helper()
	r, err := Check(testContext(t), from, to, facts)
	if err != nil {
		t.Fatal(err)
	}
	all := map[string]Finding{}
	for _, f := range r.Findings {
		if f.What == "" || f.Do == "" || all[f.Name].Name != "" {
			t.Errorf("incomplete or duplicate finding: %+v", f)
		}
		all[f.Name] = f
	}
	return all
}

func startEdgeCaseSource(t *testing.T) *sourceServer {
	t.Helper()
	old := startSource(t, "--gtid-mode=OFF", "--binlog-row-image=MINIMAL", "--group-concat-max-len=4711", "--default-time-zone=+08:17")
	queries := edgeCaseSchema
	for i, q := range queries { // a view must be created after the view that it reads
		if strings.HasPrefix(q, "CREATE VIEW shop.a_view") {
			queries = append(append(append([]string{}, queries[:i]...), queries[i+1], q), queries[i+2:]...)
		}
	}
	run(t, old.db, queries...)
	run(t, old.db, "ANALYZE TABLE shop.zero UPDATE HISTOGRAM ON v", "CREATE TABLESPACE unused",
		"CREATE USER eve IDENTIFIED BY 'secret-1' PASSWORD EXPIRE INTERVAL 90 DAY PASSWORD HISTORY 2")
	return old
}

func TestCopyPreservesRowsAndDefinitions(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	old := startEdgeCaseSource(t)
	config, server := newCluster(t)
	from, to := openBoth(t, old, config)
	run(t, old.db, "CREATE EVENT shop.rotate ON SCHEDULE EVERY 1 DAY DISABLE DO TRUNCATE mysql.slow_log")
	findings := runCheck(t, from, to, Facts{Free: 1 << 20})
	run(t, old.db, "DROP EVENT shop.rotate")
	if got := findings["changes_mysql_schema"].Objects; len(got) != 1 || got[0] != "shop.rotate" {
		t.Errorf("the objects that change the mysql schema are %q", got)
	}
	for name, weight := range expectedFindings {
		if findings[name].Severity != weight {
			t.Errorf("%s is %+v, want severity %q", name, findings[name], weight)
		}
	}
	if f := findings["not_innodb"]; len(f.Objects) != 1 || f.Objects[0] != "shop.my (MyISAM)" || findings["disk"].Severity != Blocker {
		t.Errorf("found: %+v, %+v", f, findings["disk"])
	}
	o := testOptions(t)
	o.Verify = true
	res, err := Copy(testContext(t), from, to, o)
	if err != nil {
		checkEqualRows(t, old.db, to.db)
		t.Fatal(err)
	}
	t.Logf("%+v", res)
	checkEqualRows(t, old.db, to.db)
	if res.Position.File == "" || len(res.LeftOut) > 0 {
		t.Errorf("copy position %+v, omitted objects %q", res.Position, res.LeftOut)
	}
	for query, want := range map[string]string{
		"SELECT shop.twice(21)":         "42",
		"SELECT v FROM shop.a_view":     "1",
		"SELECT COUNT(*) FROM shop.log": "0", // no trigger has fired
		"SELECT GROUP_CONCAT(event_name, ' ', status ORDER BY 1) FROM information_schema.events":                       "off DISABLED,tidy DISABLED",
		"SELECT GROUP_CONCAT(trigger_name) FROM information_schema.triggers WHERE trigger_schema = 'shop'":             "note",
		"SELECT engine FROM information_schema.tables WHERE table_schema = 'shop' AND table_name = 'my'":               "InnoDB",
		"SELECT COUNT(*) FROM mysql.db WHERE user = 'joe' AND db = 'shop' AND select_priv = 'Y' AND insert_priv = 'Y'": "1",
		"SELECT collation_name FROM information_schema.columns WHERE table_name = 'types' AND column_name = 'v'": scanText(t, old.db,
			"SELECT collation_name FROM information_schema.columns WHERE table_name = 'types' AND column_name = 'v'"),
		"SELECT default_collation_name FROM information_schema.schemata WHERE schema_name = 'we`ird db'": scanText(t, old.db,
			"SELECT default_collation_name FROM information_schema.schemata WHERE schema_name = 'we`ird db'"),
		"SELECT column_comment FROM information_schema.columns WHERE table_name = 'sel\\'ect \"x\"' AND column_name = 'gr oup'": "it's CHARACTER SET utf8mb4",
	} {
		if got := scanText(t, to.db, query); got != want {
			t.Errorf("%s: %q, want %q", query, got, want)
		}
	}
	const routines = "SELECT CONCAT_WS(' ', (SELECT COUNT(*) FROM information_schema.routines WHERE routine_name = 'gross'), " +
		"(SELECT LOWER(routine_name) FROM mysql.procs_priv WHERE user = 'joe' AND routine_type = 'LIBRARY'))"
	if got, want := scanText(t, to.db, routines), scanText(t, old.db, routines); got != want {
		t.Errorf("the users of a library are %q, want %q", got, want)
	}
	// A second copy finds all rows unchanged and writes none.
	before, err := server.GTIDExecuted(testContext(t))
	if err != nil {
		t.Fatal(err)
	}
	again, err := Copy(testContext(t), from, to, testOptions(t))
	if err != nil || again.Same != again.Rows || again.Rows != res.Rows {
		t.Errorf("another copy: %+v, %v; executed before: %s", again, err, before)
	}
	checkEqualRows(t, old.db, to.db)
}

func scanText(t *testing.T, db *sql.DB, query string) string {
	t.Helper()
	var text sql.NullString
	if err := db.QueryRowContext(testContext(t), query).Scan(&text); err != nil {
		t.Errorf("%s: %v", query, err)
	}
	return text.String
}

// A copy can be resumed after an interruption on the source or in the cluster. The result is
// consistent despite concurrent writes.
func TestInterruptedCopyResumesConsistently(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	old := startSource(t)
	const sum = "SELECT (SELECT SUM(v) FROM bank.a) + (SELECT SUM(v) FROM bank.b)"
	queries := []string{"CREATE DATABASE bank", "CREATE TABLE bank.a (id INT PRIMARY KEY, v BIGINT NOT NULL, filler VARCHAR(500), KEY by_v (v))",
		"INSERT INTO bank.a VALUES (0, 100, REPEAT('x', 400))"}
	for n := 1; n < 1<<16; n *= 2 {
		queries = append(queries, fmt.Sprintf("INSERT INTO bank.a SELECT id + %d, v, filler FROM bank.a", n))
	}
	run(t, old.db, append(queries, "CREATE TABLE bank.b LIKE bank.a", "INSERT INTO bank.b SELECT * FROM bank.a")...)
	config, _ := newCluster(t)
	from, to := openBoth(t, old, config)
	want := scanText(t, old.db, sum)
	stop := transfers(t, old.db)
	for _, interrupt := range []func(cancel func()){
		func(cancel func()) { cancel() },
		func(func()) {
			if err := old.server.Restart(t.Context()); err != nil {
				t.Error(err)
			}
		},
	} {
		runInterruptedCopy(t, from, to, interrupt)
	}
	if got := scanText(t, to.db, sum); got != want {
		t.Errorf("sum in the cluster is %s, want %s: the copy is inconsistent", got, want)
	}
	stop()
	res, err := Copy(testContext(t), from, to, testOptions(t))
	if err != nil || res.Same == 0 {
		t.Fatalf("%+v, %v", res, err)
	}
	checkEqualRows(t, old.db, to.db)
	if n := scanText(t, to.db, "SELECT COUNT(*) FROM information_schema.statistics WHERE index_name = 'by_v'"); n != "2" {
		t.Errorf("%s of 2 indexes exist", n)
	}
	if n, err := Remove(testContext(t), to); err != nil || n != 3 ||
		scanText(t, to.db, "SELECT COUNT(*) FROM information_schema.schemata WHERE schema_name IN ('bank', 'phxsql_import')") != "0" {
		t.Errorf("%d objects are removed, %v", n, err)
	}
}

// transfers moves money between the tables of a test bank in the background, until the returned
// function is called.
func transfers(t *testing.T, db *sql.DB) (stop func()) {
	ctx, cancel := context.WithCancel(testContext(t))
	rng := rand.New(rand.NewPCG(testenv.Seed(t, 1), 0))
	var writers sync.WaitGroup
	writers.Go(func() {
		for ctx.Err() == nil {
			tx, err := db.BeginTx(ctx, nil)
			if err != nil {
				time.Sleep(10 * time.Millisecond) // the server is restarting
				continue
			}
			_, err = tx.Exec("UPDATE bank.a SET v = v - 1 WHERE id = ?", rng.IntN(5000)+1)
			if err == nil {
				_, err = tx.Exec("UPDATE bank.b SET v = v + 1 WHERE id = ?", rng.IntN(5000)+1)
			}
			if err != nil {
				_ = tx.Rollback()
				continue
			}
			_ = tx.Commit()
		}
	})
	return func() { cancel(); writers.Wait() }
}

// runInterruptedCopy starts a copy and interrupts it midway, while one of its sessions is blocked
// on a lock.
func runInterruptedCopy(t *testing.T, from *Source, to *Cluster, interrupt func(cancel func())) {
	t.Helper()
	blocker, err := to.db.Conn(testContext(t))
	if err != nil {
		t.Fatal(err)
	}
	defer reconnect.Discard(blocker)
	if got, err := table.Strings(testContext(t), blocker, "SELECT GET_LOCK('phxsql import 2', 30)"); err != nil || got[0][0] != "1" {
		t.Fatal(got, err)
	}
	ctx, cancel := context.WithCancel(testContext(t))
	defer cancel()
	ended := make(chan error, 1)
	go func() {
		o := testOptions(t)
		o.Workers = 2 // each worker gets one of the first two chunks
		_, err := Copy(ctx, from, to, o)
		ended <- err
	}()
	waiting := "SELECT COUNT(*) FROM information_schema.processlist WHERE state = 'User lock'"
	testenv.Eventually(t, "a session to wait for the lock", func() bool { return scanText(t, to.db, waiting) != "0" })
	interrupt(cancel)
	reconnect.Discard(blocker)
	if err := <-ended; err != nil && !errors.Is(err, context.Canceled) {
		t.Fatal(err)
	}
}

// A running copy does not block DDL on a table that it has already read, and the finished copy is
// still complete.
func TestCopyDoesNotBlockDDLOnSource(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	old := startSource(t)
	run(t, old.db, "CREATE DATABASE bank", "CREATE TABLE bank.a (id INT PRIMARY KEY, v BIGINT NOT NULL)", "INSERT INTO bank.a VALUES (1, 1), (2, 2)",
		"CREATE TABLE bank.b LIKE bank.a", "INSERT INTO bank.b SELECT * FROM bank.a")
	config, _ := newCluster(t)
	from, to := openBoth(t, old, config)
	runInterruptedCopy(t, from, to, func(func()) {
		testenv.Eventually(t, "one table to be copied", func() bool {
			return scanText(t, to.db, "SELECT (SELECT COUNT(*) FROM bank.a) + (SELECT COUNT(*) FROM bank.b)") == "2"
		})
		run(t, old.db, "SET SESSION lock_wait_timeout = 5", "ALTER TABLE bank.a ADD w INT", "ALTER TABLE bank.b ADD w INT")
	})
	checkEqualRows(t, old.db, to.db)
}
