package recovery

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// After DROP DATABASE, an account whose privileges are limited to that database must be able to
// restore it. The restored database must appear on all members.
func TestDroppedDatabaseIsRestoredOnAllMembers(t *testing.T) {
	testenv.OnlyFull(t)
	fixture.Parallel(t)
	c := fixture.Start(t, drill.Options{Extra: "time_zone = \"America/New_York\"\n" + fixture.LongLease})
	ctx := fixture.Timeout(t, 5*time.Minute)
	fixture.MustRun(t, ctx, c, "config", "set", "mysqld.lc_time_names", "de_DE")
	s := fixture.EnableBackups(t, c, t.TempDir())
	s.Await(t)
	fixture.MySQLClient(t, ctx, c, c.Nodes[0].RW,
		`SET NAMES utf8mb4; CREATE USER ann IDENTIFIED BY 'Secret-123'; CREATE DATABASE shop; GRANT ALL ON shop.* TO ann; USE shop;
		CREATE TABLE users (id INT AUTO_INCREMENT PRIMARY KEY); INSERT INTO users VALUES (), (), (); DELETE FROM users WHERE id > 1;
		CREATE TABLE orders (buyer INT, j JSON, e ENUM('👍', 'no'), at TIMESTAMP, day DATE AS (DATE(at)) STORED, third DOUBLE AS (YEAR(at) / 3) STORED,
			FOREIGN KEY (buyer) REFERENCES users (id) ON DELETE CASCADE);
		CREATE TABLE computed (at DATETIME, name VARCHAR(20) AS (MONTHNAME(at)) STORED); INSERT INTO computed (at) VALUES ('2020-07-01 12:00');
		ALTER TABLE computed MODIFY at TIMESTAMP NULL;
		SET time_zone = '+08:00'; INSERT INTO orders (buyer, e, at) VALUES (1, 1, '2026-01-02 03:00'); UPDATE orders SET j = JSON_ARRAY(19.90, at);
		CREATE DEFINER = ann FUNCTION unit() RETURNS INT DETERMINISTIC RETURN 1;
		CREATE DEFINER = ann TRIGGER note_insert AFTER INSERT ON users FOR EACH ROW SET @fired = unit();
		CREATE DEFINER = ann VIEW report AS SELECT j, HEX(e) e, day, third FROM orders;
		CREATE DEFINER = ann EVENT tidy ON SCHEDULE EVERY 1 DAY STARTS NOW() + INTERVAL 1 DAY DO DELETE FROM orders`)
	want := fixture.TableContent(t, ctx, c, c.Nodes[0].RW, "shop.report")
	s.At = time.Now()
	password := filepath.Join(t.TempDir(), "password")
	if err := errors.Join(c.Exec(ctx, "DROP DATABASE shop"), os.WriteFile(password, []byte("Secret-123"), 0o600)); err != nil {
		t.Fatal(err)
	}
	s.Await(t)
	args := []string{"restore", "--from", s.Target, "--key-file", s.Key, "--dir", mysqltest.Dir(t), "--at", s.At.Format(time.RFC3339Nano),
		"--database", "shop", "--host", c.Nodes[0].RW, "--user", "ann", "--password-file", password}
	fixture.MustRun(t, ctx, c, "reader", "keep", "cdc")
	fixture.CheckRefused(t, c, "--accept missing_rows", args...)
	args = append(args, "--accept", "missing_rows")
	if out, err := c.Run(ctx, args...); err != nil || !strings.Contains(out, `"shop.tidy" is disabled`) {
		t.Fatal(out, err)
	}
	if out, err := c.Run(ctx, args...); err == nil || !strings.Contains(out+err.Error(), "not empty") {
		t.Errorf("a repeated restore: %s, %v", out, err)
	}
	if got := fixture.TableContent(t, ctx, c, c.Nodes[0].RW, "shop.report"); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	// The restore must have replayed the log with the cluster's time zone and server options.
	// Otherwise these computed values would differ.
	computed := fixture.MySQLClient(t, ctx, c, c.Nodes[0].RW, "SELECT CONCAT(at, ' ', name) FROM shop.computed")
	if !strings.Contains(computed, "2020-07-01 12:00:00 Juli") {
		t.Errorf("the computed values are %s", computed)
	}
	fixture.RequireAudit(t, c, 0)
	got := fixture.MySQLClient(t, ctx, c, c.Nodes[0].RW, `USE shop; INSERT INTO users VALUES (); DELETE FROM users WHERE id = 1;
		SELECT CONCAT_WS('/', LAST_INSERT_ID(), @fired, COUNT(*)) FROM orders`)
	if !strings.Contains(got, "4/1/0") {
		t.Errorf("counter, trigger and foreign key: got %s, want 4/1/0", got)
	}
}
