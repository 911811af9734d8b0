package migration

import (
	"bytes"
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// TestCommonAdministrativeTasksWork tests routine tasks that users know from other MySQL servers:
// loading dumps, creating the accounts that third-party tools require, resetting lost passwords,
// and moving the data away.
func TestCommonAdministrativeTasksWork(t *testing.T) {
	testenv.OnlyFull(t)
	fixture.Parallel(t)
	c := fixture.Start(t, drill.Options{Extra: fixture.LongLease})
	ctx := fixture.Timeout(t, 4*time.Minute)
	for _, x := range []struct {
		name string
		f    func(*testing.T, context.Context, *drill.Cluster)
	}{
		{"dump and reload with the defaults of mysqldump", dumpDefaults},
		{"dump and reload of all databases", dumpEverything},
		{"dumps of other servers", oldDumps},
		{"accounts for third-party tools", toolAccounts},
		{"a lost password", lostPassword},
		{"unlogged statements are refused", noLocalStatements},
		{"tables have no implicit keys", noImplicitKeys},
	} {
		t.Run(x.name, func(t *testing.T) { x.f(t, ctx, c) })
	}
	fixture.RequireConverged(t, c)
	t.Run("leaving for a standalone server", func(t *testing.T) { leaveCluster(t, c) })
}

// tlsModes are the client options for connections without and with TLS.
var tlsModes = []string{"--ssl-mode=DISABLED", "--ssl-mode=REQUIRED"}

func mysqldump(t *testing.T, ctx context.Context, c *drill.Cluster, args ...string) string {
	t.Helper()
	return fixture.RunWithInput(t, fixture.Engine.Command(ctx, "mysqldump", append(fixture.ClientArgs(t, c, c.Nodes[1].RW), args...)...), "")
}

func dumpDefaults(t *testing.T, ctx context.Context, c *drill.Cluster) {
	for _, tls := range tlsModes {
		fixture.MySQLClient(t, ctx, c, c.Nodes[0].RW, `DROP DATABASE IF EXISTS dump_1; CREATE DATABASE dump_1; USE dump_1;
			CREATE TABLE t (a INT PRIMARY KEY, b TEXT); INSERT INTO t VALUES (1, 'one; two'), (2, NULL);
			CREATE DEFINER=root@localhost VIEW v AS SELECT a FROM t;`)
		text := mysqldump(t, ctx, c, tls, "dump_1")
		if !strings.Contains(text, "SET @@GLOBAL.GTID_PURGED") {
			t.Error("the dump does not set GTID_PURGED")
		}
		fixture.MySQLClient(t, ctx, c, c.Nodes[0].RW, "DROP TABLE dump_1.t; DROP VIEW dump_1.v;")
		got := fixture.MySQLClient(t, ctx, c, c.Nodes[2].RW, text+"\nSELECT COUNT(*) FROM v; SELECT b FROM t WHERE a = 1;", tls, "dump_1")
		if got != "2\none; two\n" {
			t.Errorf("%s: %q", tls, got)
		}
	}
}

// dumpEverything dumps all schemas and accounts of a cluster, and loads the dump into the same
// cluster.
func dumpEverything(t *testing.T, ctx context.Context, c *drill.Cluster) {
	fixture.MySQLClient(t, ctx, c, c.Nodes[0].RW, `CREATE DATABASE aaa; CREATE DATABASE zzz;
		CREATE TABLE aaa.t (a INT PRIMARY KEY); CREATE TABLE zzz.t (a INT PRIMARY KEY); INSERT INTO zzz.t VALUES (7);
		CREATE PROCEDURE zzz.p() SELECT a FROM zzz.t; CREATE EVENT zzz.e ON SCHEDULE EVERY 1 DAY DO DELETE FROM aaa.t;
		CREATE USER mover IDENTIFIED BY 'secret-1'; GRANT SELECT, PROCESS ON *.* TO mover;`)
	for _, tls := range tlsModes {
		text := mysqldump(t, ctx, c, tls, "--all-databases", "--routines", "--events", "--triggers", "--single-transaction")
		accounts := "DROP USER IF EXISTS mover; CREATE USER mover; GRANT SELECT, PROCESS ON *.* TO mover;"
		if fixture.Engine.Version.AtLeast(9, 3) { // earlier releases of mysqldump cannot dump accounts
			accounts = mysqldump(t, ctx, c, tls, "--users", "--add-drop-user", "--no-data", "--no-create-info", "aaa")
		}
		fixture.MySQLClient(t, ctx, c, c.Nodes[0].RW, "DROP DATABASE aaa; DROP DATABASE zzz; DROP USER mover;")
		if got := fixture.MySQLClient(t, ctx, c, c.Nodes[0].RW, text+"\nCALL zzz.p(); SHOW EVENTS IN zzz;", tls); !strings.HasPrefix(got, "7\nzzz\te\t") {
			t.Errorf("%s: %q", tls, got)
		}
		if tls == tlsModes[1] { // grant an extra privilege, which must disappear when the dump runs DROP USER
			fixture.MySQLClient(t, ctx, c, c.Nodes[0].RW, "CREATE USER mover; GRANT INSERT ON *.* TO mover;")
		}
		if got := fixture.MySQLClient(t, ctx, c, c.Nodes[0].RW,
			accounts+"\nSHOW GRANTS FOR mover;", tls); !strings.Contains(got, "GRANT SELECT, PROCESS ON *.*") {
			t.Errorf("%s: %q", tls, got)
		}
	}
}

// oldDumps loads dumps written by other servers and tools. The first line of each file holds a
// query to run afterward, and its expected result.
func oldDumps(t *testing.T, ctx context.Context, c *drill.Cluster) {
	files, err := filepath.Glob("testdata/dumps/*.sql")
	if err != nil || len(files) < 4 {
		t.Fatal(files, err)
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		first, _, _ := bytes.Cut(text, []byte("\n"))
		ask, want, ok := strings.Cut(strings.TrimPrefix(string(first), "-- "), " => ")
		if !ok {
			t.Fatalf("%s does not begin with a query and its result", file)
		}
		for _, tls := range tlsModes {
			fixture.MySQLClient(t, ctx, c, c.Nodes[0].RW, "DROP DATABASE IF EXISTS old; CREATE DATABASE old;")
			got := fixture.MySQLClient(t, ctx, c, c.Nodes[0].RW, string(text)+"\n"+ask+";\n", tls, "old")
			if got = strings.Join(strings.Fields(got), " "); got != want {
				t.Errorf("%s, %s: %q, want %q", file, tls, got, want)
			}
		}
	}
}

func toolAccounts(t *testing.T, ctx context.Context, c *drill.Cluster) {
	for _, tls := range tlsModes {
		fixture.MySQLClient(t, ctx, c, c.Nodes[0].RW, "CREATE DATABASE my_app; CREATE TABLE my_app.t (a INT PRIMARY KEY); INSERT INTO my_app.t VALUES (5);"+`
			CREATE USER cdc IDENTIFIED BY 'secret-1', app1 IDENTIFIED BY 'secret-1', app2 IDENTIFIED BY 'secret-1', `+
			`dba IDENTIFIED BY 'secret-1', backup IDENTIFIED BY 'secret-1';
			GRANT SELECT, RELOAD, SHOW DATABASES, REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO cdc;
			GRANT SELECT, PROCESS, RELOAD, BACKUP_ADMIN, LOCK TABLES ON *.* TO backup;
			GRANT EXECUTE ON PROCEDURE mysql.phxsql_lock_instance TO backup;
			GRANT ALL PRIVILEGES ON `+"`my\\_app`.* TO app1; GRANT ALL ON `my\\_%`.* TO app2;"+`
			GRANT ALL PRIVILEGES ON *.* TO dba WITH GRANT OPTION;`, tls)
		// The accounts must run in this order, because app2 drops the table that app1 creates.
		for _, tool := range []struct{ user, ask string }{
			{"cdc", "FLUSH TABLES WITH READ LOCK; UNLOCK TABLES;"},
			{"backup", "LOCK INSTANCE FOR BACKUP;"},
			{"app1", "CREATE TABLE my_app.u (a INT PRIMARY KEY);"},
			{"app2", "DROP TABLE my_app.u;"},
			{"dba", "CREATE USER more IDENTIFIED BY 'x'; GRANT SELECT ON my_app.* TO more; DROP USER more;"},
		} {
			ask := tool.ask + " SELECT * FROM my_app.t;"
			if got := fixture.MySQLClient(t, ctx, c, c.Nodes[0].RW, ask, tls, "--user="+tool.user, "--password=secret-1"); got != "5\n" {
				t.Errorf("%s, %s: %q", tool.user, tls, got)
			}
		}
		revokeAll(t, ctx, c)
		fixture.MySQLClient(t, ctx, c, c.Nodes[0].RW, "DROP DATABASE my_app; DROP USER cdc, app1, app2, dba, backup;")
	}
}

// revokeAll checks that REVOKE ALL ON *.* leaves no privilege at any level, as in MySQL.
func revokeAll(t *testing.T, ctx context.Context, c *drill.Cluster) {
	fixture.MySQLClient(t, ctx, c, c.Nodes[0].RW, `CREATE PROCEDURE my_app.p() DO 1; GRANT EXECUTE ON PROCEDURE my_app.p TO cdc WITH GRANT OPTION;
		GRANT INSERT, UPDATE (a) ON my_app.t TO cdc WITH GRANT OPTION; GRANT SELECT ON my_app.* TO cdc, dba WITH GRANT OPTION;`)
	fixture.MySQLClient(t, ctx, c, c.Nodes[0].RW, `REVOKE RELOAD, REPLICATION SLAVE ON *.* FROM cdc, backup; REVOKE ALL, GRANT OPTION FROM backup;
		REVOKE ALL ON *.* FROM app1; REVOKE ALL PRIVILEGES ON *.* FROM app2, 'cdc'@'%';
		REVOKE IF EXISTS ALL ON *.* FROM nobody, dba IGNORE UNKNOWN USER`)
	for _, user := range []string{"cdc", "app1", "app2", "dba", "backup"} {
		got := fixture.MySQLClient(t, ctx, c, c.Nodes[0].RW, "SHOW GRANTS FOR "+user)
		if got != "GRANT USAGE ON *.* TO `"+user+"`@`%`\n" {
			t.Errorf("privileges after REVOKE ALL: %q", got)
		}
	}
	// As on a single server, the CREATE USER privilege suffices for REVOKE ALL, without any access
	// to the mysql schema.
	fixture.MySQLClient(t, ctx, c, c.Nodes[0].RW,
		"CREATE USER IF NOT EXISTS offboarding IDENTIFIED BY 'secret-1'; GRANT CREATE USER ON *.* TO offboarding; GRANT SELECT ON my_app.* TO app1")
	manager, err := c.Open(c.Nodes[0].RW, "", func(cfg *mysql.Config) { cfg.User, cfg.Passwd = "offboarding", "secret-1" })
	if err == nil {
		defer manager.Close()
		_, err = manager.ExecContext(ctx, "REVOKE ALL PRIVILEGES, GRANT OPTION FROM app1")
	}
	if got := fixture.MySQLClient(t, ctx, c, c.Nodes[0].RW, "SHOW GRANTS FOR app1"); err != nil || strings.Contains(got, "my_app") {
		t.Errorf("REVOKE by an account with only CREATE USER: %v; left are %q", err, got)
	}
}

// lostPassword checks that a lost password can be reset from any node, including followers.
func lostPassword(t *testing.T, ctx context.Context, c *drill.Cluster) {
	fixture.MySQLClient(t, ctx, c, c.Nodes[0].RW, "CREATE USER lost IDENTIFIED BY 'nobody knows'; ALTER USER lost ACCOUNT LOCK;")
	for _, n := range c.Nodes {
		out, err := c.Run(ctx, "account", "reset", "lost", "--addr", n.Admin, "-o", "json")
		if err != nil {
			t.Fatal(err)
		}
		var res struct{ Password string }
		if err := json.Unmarshal([]byte(out), &res); err != nil || res.Password == "" {
			t.Fatalf("%s: %v", out, err)
		}
		if got := fixture.MySQLClient(t, ctx, c, n.RW, "SELECT 1", "--user=lost", "--password="+res.Password); got != "1\n" {
			t.Errorf("%q", got)
		}
	}
	if out, err := c.Run(ctx, "account", "list"); err != nil || !strings.Contains(out, "lost") || strings.Contains(out, "phxsql_") {
		t.Errorf("%s: %v", out, err)
	}
}

// noLocalStatements checks that the cluster rejects SET sql_log_bin = 0 and SET GLOBAL gtid_purged,
// which would make members diverge. The cluster may ignore these statements only when they are part
// of a dump.
func noLocalStatements(t *testing.T, ctx context.Context, c *drill.Cluster) {
	for _, ask := range []string{"SET sql_log_bin = 0; DROP DATABASE aaa", "SET GLOBAL gtid_purged = ''"} {
		cmd := fixture.Engine.Command(ctx, "mysql", append(fixture.ClientArgs(t, c, c.Nodes[0].RW), tlsModes[0], "-e", ask)...)
		if out, err := cmd.CombinedOutput(); err == nil || !bytes.Contains(out, []byte("1227")) {
			t.Errorf("%s: %v: %s", ask, err, out)
		}
	}
}

// noImplicitKeys checks that the cluster adds no column, key or AUTO_INCREMENT value that the
// client did not request. An invisible primary key would break partitioned tables, ORM schemas and
// LAST_INSERT_ID.
func noImplicitKeys(t *testing.T, ctx context.Context, c *drill.Cluster) {
	out := fixture.MySQLClient(t, ctx, c, c.Nodes[0].RW, `CREATE DATABASE shop; USE shop;
		CREATE TABLE plain (a INT); INSERT INTO plain VALUES (7); SELECT LAST_INSERT_ID();
		SELECT GROUP_CONCAT(column_name) FROM information_schema.columns WHERE table_schema = 'shop';
		CREATE TABLE a (id SERIAL, name VARCHAR(20)); CREATE TABLE b (id INT AUTO_INCREMENT, name VARCHAR(20), KEY (id));
		CREATE TABLE c (id VARCHAR(20), v INT); ALTER TABLE c ADD PRIMARY KEY (id);
		CREATE TABLE d (name VARCHAR(20)); ALTER TABLE d ADD id INT NOT NULL AUTO_INCREMENT PRIMARY KEY;
		CREATE TABLE e (d DATE, v INT) PARTITION BY RANGE (YEAR(d)) (PARTITION p0 VALUES LESS THAN (2020), PARTITION p1 VALUES LESS THAN MAXVALUE);
		CREATE TABLE f (id INT NOT NULL); ALTER TABLE f ADD PRIMARY KEY (id), MODIFY id INT NOT NULL AUTO_INCREMENT;
		CREATE TABLE g (my_row_id INT, a INT);`)
	if out != "0\na\n" {
		t.Errorf("the client gets %q", out)
	}
	fixture.RequireConverged(t, c)
}
