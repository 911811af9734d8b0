package proxy

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/harness/testtools"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/mysql/install"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// TestCommonClientProgramsAndToolsWork runs common client programs and tools. It also commits a
// transaction of 200 MB, which must not block the heartbeats that renew the master's lease.
func TestCommonClientProgramsAndToolsWork(t *testing.T) {
	testenv.OnlyLong(t)
	fixture.Parallel(t)
	c := fixture.Start(t, drill.Options{})
	ctx := fixture.Timeout(t, 5*time.Minute)
	for _, n := range c.Nodes { // each server must report the port that the client connected to; otherwise gh-ost refuses to use the server
		if port := strings.TrimSpace(fixture.MySQLClient(t, ctx, c, n.RW, "select @@global.port")); !strings.HasSuffix(n.RW, ":"+port) {
			t.Errorf("%s reports the port %s", n.RW, port)
		}
	}
	// Lengthen the lease from 900 ms to 4 s. On a busy machine, the short lease can expire, which
	// would disconnect the clients. The test still detects a 200 MB transaction that blocks the
	// heartbeats, because they would be blocked for more than 4 s.
	if _, err := c.Run(ctx, "config", "set", "consensus.lease", "4s"); err != nil {
		t.Fatal(err)
	}

	t.Run("mysql through every port, with and without TLS", func(t *testing.T) {
		for _, n := range c.Nodes {
			for _, mode := range []string{"DISABLED", "REQUIRED"} {
				for _, addr := range []string{n.RW, n.RO} {
					if got := fixture.MySQLClient(t, ctx, c, addr, "SELECT 6*7;", "--ssl-mode="+mode); got != "42\n" {
						t.Errorf("node %d, %s, TLS %s: %q", n.ID, addr, mode, got)
					}
				}
			}
		}
	})
	t.Run("schema, accounts, routines, events, files", func(t *testing.T) { commonStatements(t, ctx, c) })
	t.Run("a transaction of 200 MB", func(t *testing.T) { largeTransaction(t, ctx, c) })
	t.Run("mysqldump and back", func(t *testing.T) { dumpAndReload(t, ctx, c) })
	t.Run("sysbench", func(t *testing.T) { sysbench(t, ctx, c) })
	t.Run("tests of MySQL's own suite", func(t *testing.T) { runSuiteSample(t, c) })
}

// commonStatements runs typical statements of applications and administrators.
func commonStatements(t *testing.T, ctx context.Context, c *drill.Cluster) {
	file := filepath.Join(t.TempDir(), "rows.csv")
	var rows strings.Builder
	for i := range 5000 {
		fmt.Fprintf(&rows, "%d,name%d\n", i+1, i)
	}
	if err := os.WriteFile(file, []byte(rows.String()), 0o644); err != nil {
		t.Fatal(err)
	}
	script := `
CREATE DATABASE shop;
USE shop;
CREATE TABLE item (id INT PRIMARY KEY AUTO_INCREMENT, name VARCHAR(40), INDEX (name));
LOAD DATA LOCAL INFILE '` + file + `' INTO TABLE item FIELDS TERMINATED BY ',' (id, name);
ALTER TABLE item ADD COLUMN price DECIMAL(10,2) NOT NULL DEFAULT 1.5;
CREATE TABLE no_key (a INT, b TEXT);
INSERT INTO no_key SELECT id, name FROM item LIMIT 100;
UPDATE no_key SET b = CONCAT(b, '!') WHERE a % 2 = 0;
CREATE TABLE copy AS SELECT * FROM item;
CREATE VIEW cheap AS SELECT * FROM item WHERE price < 2;
CREATE TRIGGER stamp BEFORE INSERT ON item FOR EACH ROW SET NEW.name = UPPER(NEW.name);
DELIMITER //
CREATE PROCEDURE fill(n INT) BEGIN WHILE n > 0 DO INSERT INTO item (name) VALUES ('p'); SET n = n - 1; END WHILE; END //
CREATE FUNCTION twice(n INT) RETURNS INT DETERMINISTIC RETURN 2 * n //
DELIMITER ;
CALL fill(20);
CREATE EVENT tidy ON SCHEDULE EVERY 1 DAY DO DELETE FROM copy WHERE id < 0;
CREATE USER 'reader'@'%' IDENTIFIED BY 'r3ader!';
GRANT SELECT ON shop.* TO 'reader'@'%';
XA START 'x'; INSERT INTO item (name) VALUES ('xa'); XA END 'x'; XA PREPARE 'x'; XA COMMIT 'x';
START TRANSACTION; INSERT INTO item (name) VALUES ('gone'); ROLLBACK;
CREATE TEMPORARY TABLE tmp (a INT); INSERT INTO tmp VALUES (1);
LOCK TABLES item WRITE; INSERT INTO item (name) VALUES ('locked'); UNLOCK TABLES;
SELECT COUNT(*), twice(21) FROM item;
`
	got := fixture.MySQLClient(t, ctx, c, c.Nodes[1].RW, script)
	if got != "5022\t42\n" {
		t.Errorf("the script printed %q", got)
	}
	fixture.RequireConverged(t, c)
}

// largeTransaction commits one transaction of 200 MB.
func largeTransaction(t *testing.T, ctx context.Context, c *drill.Cluster) {
	script := `
CREATE DATABASE big; USE big;
CREATE TABLE blobs (id INT PRIMARY KEY, v LONGBLOB);
SET SESSION cte_max_recursion_depth = 10000;
INSERT INTO blobs WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 200) SELECT i, REPEAT(CHAR(65 + i % 26), 1048576) FROM n;
SELECT COUNT(*), SUM(LENGTH(v)) FROM blobs;
`
	if got := fixture.MySQLClient(t, ctx, c, c.Nodes[0].RW, script); got != "200\t209715200\n" {
		t.Errorf("the script printed %q", got)
	}
	fixture.RequireConverged(t, c)
}

// dumpAndReload dumps a schema with mysqldump, and loads it under another name.
func dumpAndReload(t *testing.T, ctx context.Context, c *drill.Cluster) {
	args := append(fixture.ClientArgs(t, c, c.Nodes[2].RW),
		"--single-transaction", "--routines", "--triggers", "--set-gtid-purged=OFF", "--no-tablespaces", "shop")
	text := fixture.RunWithInput(t, fixture.Engine.Command(ctx, "mysqldump", args...), "")
	fixture.MySQLClient(t, ctx, c, c.Nodes[0].RW, "CREATE DATABASE shop2; USE shop2;\n"+text)
	got := fixture.MySQLClient(t, ctx, c, c.Nodes[0].RW, "SELECT (SELECT COUNT(*) FROM shop.item) = (SELECT COUNT(*) FROM shop2.item);")
	if got != "1\n" {
		t.Errorf("the copy has a different number of rows: %q", got)
	}
	fixture.RequireConverged(t, c)
}

func sysbench(t *testing.T, ctx context.Context, c *drill.Cluster) {
	tool, err := testtools.FetchTool(ctx, "sysbench")
	if errors.Is(err, install.ErrNoApt) {
		t.Skipf("sysbench is not installed: %v", err)
	}
	if err != nil {
		t.Fatal(err)
	}
	if err := c.Exec(ctx, "CREATE DATABASE sbtest"); err != nil {
		t.Fatal(err)
	}
	host, port, _ := net.SplitHostPort(c.Nodes[1].RW)
	for _, step := range [][]string{
		{"oltp_read_write", "prepare"}, {"oltp_read_write", "run"}, {"oltp_insert", "run"}, {"oltp_point_select", "run"},
	} {
		args := []string{step[0], "--db-driver=mysql", "--mysql-host=" + host,
			"--mysql-port=" + port, "--mysql-user=" + c.User, "--mysql-password=" + c.Password,
			"--tables=2", "--table-size=2000", "--threads=8", "--time=3", step[1]}
		out, err := tool.Command(ctx, args...).CombinedOutput()
		if err != nil {
			t.Fatalf("sysbench %s %s: %v: %s", step[0], step[1], err, out)
		}
	}
	fixture.RequireConverged(t, c)
}
