package migration

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/events"
	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// importFixture is a cluster that replicates from a source server.
type importFixture struct {
	t      *testing.T
	c      *drill.Cluster
	source *sourceServer
}

const importedTable = "CREATE TABLE shop.t (id INT PRIMARY KEY, note VARCHAR(20))"

func startImport(t *testing.T, c *drill.Cluster, source *sourceServer, flags ...string) importFixture {
	t.Helper()
	m := importFixture{t, c, source}
	fixture.ImportPassword(c, "secret-1")
	m.run(append([]string{"import", "--source", "mover@" + source.Addr}, flags...)...)
	return m
}

func (m importFixture) run(args ...string) string {
	m.t.Helper()
	out, err := m.c.Run(fixture.Timeout(m.t, 3*time.Minute), args...)
	if err != nil {
		m.t.Fatalf("%v: %v\n%s", args, err, out)
	}
	return out
}

func (m importFixture) refused(want string, args ...string) {
	m.t.Helper()
	if out, err := m.c.Run(fixture.Timeout(m.t, 3*time.Minute), args...); err == nil || !strings.Contains(err.Error(), want) {
		m.t.Fatalf("%v: %v, want an error with %q\n%s", args, err, want, out)
	}
}

// paused waits until the import pauses at a transaction whose statement or error contains the given
// text.
func (m importFixture) paused(text string) (st api.FollowStatus) {
	m.t.Helper()
	testenv.EventuallyNil(m.t, "a pause at "+text, func() (err error) {
		st, err = api.GetFollowStatus.Call(m.t.Context(), m.c.API())
		if err != nil || st.Paused == nil || !strings.Contains(string(st.Paused.Statement)+string(st.Paused.Reason), text) {
			return fmt.Errorf("%+v, %+v, %+v: %w", st, st.Paused, st.Problem, err)
		}
		return nil
	})
	return st
}

// agrees waits until a query returns the same result on every member as on the source.
func (m importFixture) agrees(query string) {
	m.t.Helper()
	var want string
	if err := m.source.DB.QueryRow(query).Scan(&want); err != nil {
		m.t.Fatal(err)
	}
	m.has(query, want)
}

func (m importFixture) has(query, want string) {
	m.t.Helper()
	for _, n := range m.c.Nodes {
		testenv.EventuallyNil(m.t, query, func() error {
			if err := fixture.CheckValue(m.c, n, query, want); err != nil {
				st, _ := api.GetFollowStatus.Call(m.t.Context(), m.c.API())
				return fmt.Errorf("%w; %+v, %+v, %+v", err, st, st.Paused, st.Problem)
			}
			return nil
		})
	}
}

func (m importFixture) sourceIsWritable() {
	m.t.Helper()
	var readOnly bool
	if err := m.source.DB.QueryRow("SELECT @@read_only").Scan(&readOnly); err != nil || readOnly {
		m.t.Fatalf("the source is read-only: %v", err)
	}
}

const allRows = "SELECT GROUP_CONCAT(id, note ORDER BY id) FROM shop.t"

// unloggedRow returns statements that create a row without logging it, and then change the row with
// logging on. The cluster therefore receives a change to a row that it does not have.
func unloggedRow(id int) []string {
	return []string{
		"SET sql_log_bin = 0", fmt.Sprintf("INSERT INTO shop.t VALUES (%d, '')", id), "SET sql_log_bin = 1",
		fmt.Sprintf("DELETE FROM shop.t WHERE id = %d", id),
	}
}

// verifiesAbsentMember calls pause while a member is down. The others cannot know whether that member
// applies the failed transaction, so it must be verified on its return.
func (m importFixture) verifiesAbsentMember(except *drill.Node, pause func()) {
	m.t.Helper()
	leader := importLeader(m.t, m.c)
	absent := m.c.Nodes[slices.IndexFunc(m.c.Nodes, func(n *drill.Node) bool { return n != leader && n != except })]
	fixture.NoError(m.t, absent.KillAll())
	pause()
	fixture.NoError(m.t, absent.Start())
	testenv.EventuallyNil(m.t, "the verification of the member that was down", func() error {
		list, err := fixture.Events(m.t.Context(), m.c, absent)
		if !slices.ContainsFunc(list, func(e events.Event) bool { return e.Kind == events.Rebuilt && int(e.Node) == absent.ID }) {
			return fmt.Errorf("the events are %v: %w", list, err)
		}
		return nil
	})
}

// A transaction that no member can apply pauses the import. The members stay healthy, even if the
// leader is lost. Once the operator has decided how to proceed, the later transactions are applied
// exactly once.
func TestImportPausesAndResumes(t *testing.T) {
	testenv.OnlyFull(t)
	if !fixture.Engine.Version.AtLeast(9, 6) { // the test needs a MySQL release that refuses MD5 in a generated column
		testenv.RunBy(t, "test")
	}
	fixture.Parallel(t)
	source := newSource(t, mysqltest.Template{Engine: mysqltest.Series(t, "8.0")},
		"--gtid-mode=ON", "--enforce-gtid-consistency=ON", "--binlog-transaction-compression=ON")
	source.exec("CREATE DATABASE shop", importedTable, "CREATE TABLE shop.excluded (id INT PRIMARY KEY)", "CREATE USER blank",
		"CREATE TRIGGER shop.copy AFTER INSERT ON shop.t FOR EACH ROW INSERT INTO shop.excluded VALUES (NEW.id)")
	c, srs := fixture.Start(t, drill.Options{Extra: fixture.LongLease}),
		`CREATE OR REPLACE SPATIAL REFERENCE SYSTEM 90001 NAME 'own' DEFINITION 'GEOGCS["x",DATUM["d",SPHEROID["s",6378137,298]],`+
			`PRIMEM["Greenwich",0],UNIT["degree",0.017453292519943278],AXIS["Lat",NORTH],AXIS["Lon",EAST]]'`
	source.exec(append(implicitIndexes, srs)...)
	fixture.ImportPassword(c, "secret-1")
	importFixture{t, c, source}.refused("90001 (own)", "import", "--source", "mover@"+source.Addr)
	m := startImport(t, c, source, "--exclude", "shop.excluded", "--accept", "spatial_reference_systems")
	source.exec(srs, "CREATE USER blank2")
	source.exec(replaceImplicitIndexes...)
	m.agrees("SELECT srs_name FROM information_schema.st_spatial_reference_systems WHERE srs_id = 90001")
	m.agrees("SELECT GROUP_CONCAT(user, password_expired ORDER BY user) FROM mysql.user WHERE user LIKE 'blank%'")
	m.refused("not paused", "import", "skip")

	// Make the source server log three things: a DELETE of a row that the cluster lacks, a large
	// transaction, and a CREATE TABLE that the cluster refuses because of MD5(). Kill the leader
	// immediately afterward.
	leader := importLeader(t, m.c)
	source.exec(append(unloggedRow(1), "INSERT INTO shop.t VALUES (2, 'a')", "CREATE TABLE shop.large AS SELECT REPEAT('x', 3000000) AS x",
		"CREATE TABLE shop.page (id INT PRIMARY KEY, url TEXT, hash CHAR(32) AS (MD5(url)) VIRTUAL)",
		"UPDATE shop.t SET note = CONCAT(note, 'b')")...)
	if err := leader.KillAll(); err != nil {
		t.Fatal(err)
	}
	if st := m.paused("1032"); st.Lag <= 0 || st.Paused.Replaceable {
		t.Errorf("%+v, %+v", st, st.Paused)
	}
	if err := leader.Start(); err != nil {
		t.Fatal(err)
	}
	testenv.EventuallyNil(t, "the pause as the only problem", func() error {
		st, err := m.c.API().Status(t.Context())
		problems := st.Problems
		for _, member := range st.Members {
			problems = append(problems, member.Problems...)
			if member.State != api.StateFollower {
				return fmt.Errorf("%+v", member)
			}
		}
		if err != nil || len(problems) != 1 || problems[0].Name != "import_paused" {
			return fmt.Errorf("%+v: %w", problems, err)
		}
		return nil
	})
	m.refused("paused", "import", "finish")
	m.refused("paused", "import", "finish", "--accept", "data_loss")
	m.sourceIsWritable()
	m.refused("failed again", "import", "retry")
	m.refused("only a DDL statement", "import", "replace", "DROP TABLE t")
	m.run("import", "skip")

	m.paused("MD5(url)")
	m.has(allRows, "2a")
	if out := m.run("import", "status"); !strings.Contains(out, "AS (MD5(url)) VIRTUAL)") {
		t.Errorf("the statement is not shown in full:\n%s", out)
	}
	m.refused("one DDL statement", "import", "replace", "DELETE FROM shop.t")
	m.run("import", "replace", "CREATE TABLE shop.page (id BIGINT PRIMARY KEY, url TEXT, hash CHAR(32) AS (LEFT(url, 32)) VIRTUAL)")
	m.verifiesAbsentMember(leader, func() {
		source.exec("INSERT INTO shop.page (id) VALUES (1)")
		m.paused("cannot be converted")
	})
	m.refused("doesn't exist", "import", "retry", "--run-first", "ALTER TABLE shop.missing MODIFY id INT")
	m.run("import", "retry", "--run-first", "ALTER TABLE shop.page MODIFY id INT")
	m.agrees("SELECT COUNT(*) FROM shop.page")
	m.agrees(allRows)
	m.has("SELECT SUM(LENGTH(x)) FROM shop.large", "3000000")

	// A change that is logged as a statement instead of rows never enters the replicated log.
	source.exec("DROP TABLE shop.page", "SET binlog_format = STATEMENT", "UPDATE shop.t SET note = 'planted-value'",
		"SET binlog_format = ROW", "DROP TRIGGER shop.copy", "DROP TABLE shop.excluded, shop.large")
	m.paused("UPDATE shop.t SET note = 'planted-value'")
	requireHiddenFromLook(t, c, "planted-value")
	m.run("import", "skip")
	requireHiddenFromLook(t, c, "planted-value")
	m.refused("shop.t", "import", "finish")
	m.sourceIsWritable()
	source.exec("UPDATE shop.t SET note = 'd'")
	m.agrees(allRows)

	source.exec("SET sql_log_bin = 0", "ALTER TABLE shop.t ADD UNIQUE unlogged (note)", "SET sql_log_bin = 1")
	m.refused("unique index shop.t.unlogged is missing", "import", "finish", "--accept", "shop.other")
	if out := m.run("import", "finish", "--accept", "shop.t"); !strings.Contains(out, "from the source: unique index shop.t.unlogged is missing\n") {
		t.Errorf("the definitions that differ are not named:\n%s", out)
	}
	source.isReadOnly("after the cut-over")
	m.agrees(allIndexes)
	if err := m.c.Exec(t.Context(), "INSERT INTO shop.t VALUES (3, 'e')"); err != nil {
		t.Fatal(err)
	}
	m.has(allRows, "2d,3e")
	fixture.RequireConverged(t, m.c)
	if out := m.run("events"); strings.Contains(out, "rebuilt") {
		t.Errorf("a member was rebuilt:\n%s", out)
	}

	fixture.NoError(t, m.c.Exec(t.Context(), "DROP DATABASE shop", "DROP DATABASE links")) // a cluster in use does not replicate
	source.exec("SET GLOBAL read_only = OFF", "RESET MASTER", "CREATE DATABASE fresh")
	m.refused("will reuse GTIDs", "import", "--source", "mover@"+source.Addr, "--include", "fresh")
}

// This test imports from MySQL 5.7 without GTIDs. Unlike later releases, MySQL 5.7 logs statements
// such as a DROP TABLE that has failed. It also accepts but ignores some clauses, such as CHECK.
func TestImportFromMySQL57(t *testing.T) {
	testenv.OnlyFull(t)
	fixture.Parallel(t)
	source := newSource(t, mysqltest.Template{Engine: mysqltest.Series(t, "5.7")})
	source.exec("CREATE DATABASE shop COLLATE utf8_general_ci", importedTable, "CREATE TABLE mysql.heartbeat (id INT AUTO_INCREMENT PRIMARY KEY)")
	c := fixture.Start(t, drill.Options{Nodes: 1, Extra: fixture.LongLease})
	if err := c.Exec(t.Context(), "CREATE DATABASE shop", "CREATE DATABASE own", "CREATE TABLE own.t (id INT PRIMARY KEY)"); err != nil {
		t.Fatal(err)
	}
	fixture.ImportPassword(c, "secret-1")
	importFixture{t, c, source}.refused("ALTER DATABASE `shop` COLLATE utf8_general_ci", "import", "--source", "mover@"+source.Addr, withoutTLS)
	if err := c.Exec(t.Context(), "ALTER DATABASE shop COLLATE utf8_general_ci"); err != nil {
		t.Fatal(err)
	}
	m := startImport(t, c, source, withoutTLS)

	source.exec("USE shop", "BEGIN", "INSERT INTO t VALUES (1, 'a')", "CREATE TEMPORARY TABLE scratch (a INT)", "DROP TEMPORARY TABLE scratch", "COMMIT",
		"SET binlog_format = STATEMENT", "INSERT INTO mysql.heartbeat VALUES ()", "SET binlog_format = ROW",
		"CREATE TABLE groups (rank INT CHECK (rank > 0), parent INT REFERENCES t (id)) ENGINE=MyISAM", "INSERT INTO groups VALUES (-1, 7)",
		"CREATE TABLE cache ENGINE=MEMORY AS SELECT * FROM t", "CREATE TABLE gone AS SELECT NOW() AS a")
	if _, err := source.DB.Exec("DROP TABLE shop.gone, shop.missing"); err == nil {
		t.Fatal("a missing table was dropped")
	}
	source.exec("USE shop", "CREATE TABLE a (id INT PRIMARY KEY)", "CREATE TABLE b (id INT PRIMARY KEY, FOREIGN KEY (id) REFERENCES a (id))",
		"CREATE TABLE c (id INT PRIMARY KEY, up INT, FOREIGN KEY (id) REFERENCES b (id), FOREIGN KEY (up) REFERENCES c (id))")
	// Run two DROP TABLE statements that fail for shop.a, because a foreign key references that
	// table. MySQL 5.7 logs such statements despite the error.
	for _, statement := range []string{"DROP TABLE IF EXISTS shop.a", "DROP TABLE shop.a, shop.c, shop.missing, shop.b"} {
		if _, err := source.DB.Exec(statement); err == nil {
			t.Fatal("a referenced table was dropped")
		}
	}
	source.exec("USE shop", "INSERT INTO a VALUES (1)", "SET sql_mode = NO_BACKSLASH_ESCAPES",
		`CREATE PROCEDURE p() COMMENT 'C:\new' DO '\n'`, "SET sql_mode = DEFAULT")
	m.agrees("SELECT CONCAT(routine_comment, routine_definition) FROM information_schema.routines WHERE routine_schema = 'shop'")
	const tables = "SELECT GROUP_CONCAT(table_name ORDER BY table_name) FROM information_schema.tables WHERE table_schema = 'shop'"
	m.agrees(tables)
	m.agrees("SELECT SUM(`rank`) FROM shop.groups")
	m.has("SELECT COUNT(*) FROM shop.cache", "1")
	source.start()
	m.agrees("SELECT COUNT(*) FROM shop.cache")

	for _, statement := range []string{"DROP TABLE IF EXISTS own.t", "DROP DATABASE IF EXISTS own"} {
		source.exec(statement)
		m.paused("had before the import")
		m.run("import", "skip")
	}

	// The cluster must keep its position in the source server's binary log, even if its only member
	// restarts while the import is paused.
	source.exec(append(unloggedRow(2), "UPDATE shop.t SET note = CONCAT(note, 'b')", "INSERT INTO shop.t VALUES (3, 'c')")...)
	m.paused("1032")
	if err := c.Nodes[0].KillAll(); err != nil {
		t.Fatal(err)
	}
	if err := c.Nodes[0].Start(); err != nil {
		t.Fatal(err)
	}
	testenv.EventuallyNil(t, "a leader", func() error { _, err := c.Run(t.Context(), "config", "set", "audit.enabled", "true"); return err })
	m.run("import", "skip")
	m.agrees(allRows)

	// 'import abort' must leave both the source server and the cluster writable. Test it while a
	// client of the read-only port holds a table lock, and the source server has logged a
	// transaction that the cluster cannot apply.
	reader, err := c.Open(c.Nodes[0].RO, "")
	if err != nil {
		t.Fatal(err)
	}
	defer reader.Close()
	if _, err := reader.Exec("LOCK TABLES shop.t READ"); err != nil {
		t.Fatal(err)
	}
	source.exec(unloggedRow(4)...)
	m.run("import", "abort")
	m.sourceIsWritable()
	if err := c.Exec(t.Context(), "INSERT INTO own.t VALUES (1)"); err != nil {
		t.Fatal(err)
	}

	// Simulate a hosted service, where the import's account is not allowed to set read_only. The
	// operator must then set the variable.
	source.exec("REVOKE SUPER ON *.* FROM mover", "INSERT INTO shop.t VALUES (5, 'e')")
	source.exec(implicitIndexes...)
	m.refused("cluster_in_use", "import", "--source", "mover@"+source.Addr, "--accept", "not_innodb", withoutTLS)
	fixture.NoError(t, c.Exec(t.Context(), "DELETE FROM own.t"))
	m = startImport(t, c, source, "--accept", "not_innodb", withoutTLS)
	source.exec(replaceImplicitIndexes...)
	source.exec("CHANGE MASTER TO MASTER_HOST = 'unused'", "START SLAVE SQL_THREAD")
	m.refused("is a replica", "import", "finish")
	source.exec("STOP SLAVE", "CREATE USER root@'10.%' IDENTIFIED BY 'secret-2'")
	m.refused("can log in to it as root@10.%", "import", "finish")
	source.exec("ALTER USER root@'10.%' ACCOUNT LOCK")
	m.refused("read_only parameter", "import", "finish")
	source.exec("SET GLOBAL read_only = ON")
	m.refused("mover@% (by calling shop.p)", "import", "finish") // read_only does not stop the procedure's definer
	if out := m.run("import", "finish", "--accept", "mover@%"); strings.Contains(out, "possibly missing") || strings.Contains(out, "definitions_") {
		t.Error(out)
	}
	m.agrees(allRows)
	m.agrees(allIndexes)
}
