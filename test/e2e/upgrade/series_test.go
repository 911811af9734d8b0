package upgrade

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/mysql/install"
	"github.com/phxsql/phxsql/internal/mysql/mysqld"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

const (
	hashedTable   = "CREATE TABLE shop.page (id INT PRIMARY KEY, url TEXT, hash BINARY(16) AS (UNHEX(MD5(url))), KEY (hash))"
	hashedView    = "CREATE VIEW shop.tokens AS SELECT MD5(id) AS token FROM shop.item"
	nativeAccount = "CREATE USER web IDENTIFIED WITH mysql_native_password BY 'Web-12345'"
)

// startBeforeUpgrade starts a cluster of MySQL 8.4, and then replaces the installation of its
// machines with the default engine.
func startBeforeUpgrade(t *testing.T, nodes int) (c *drill.Cluster, earlier install.Install) {
	t.Helper()
	if !fixture.Engine.Version.AtLeast(9, 6) {
		t.Skip(testenv.OtherSuite + "the default engine has no incompatibilities with 8.4")
	}
	earlier = mysqltest.Series(t, "8.4")
	machine := filepath.Join(t.TempDir(), "engine")
	fixture.NoError(t, os.Symlink(earlier.Basedir, machine))
	t.Setenv(install.EnvBasedir, machine)
	c = fixture.StartWithEngine(t, drill.Options{Nodes: nodes, Extra: fixture.LongLease, SkipTimeZones: true}, earlier)
	execute(t, c, "CREATE DATABASE shop", "CREATE TABLE shop.item (id INT PRIMARY KEY, library INT)", "INSERT INTO shop.item VALUES (1, 1)")
	fixture.NoError(t, errors.Join(os.Remove(machine), os.Symlink(cmp.Or(fixture.Engine.Root, fixture.Engine.Basedir), machine)))
	return c, earlier
}

func execute(t *testing.T, c *drill.Cluster, statements ...string) {
	t.Helper()
	ctx := fixture.Timeout(t, time.Minute)
	fixture.NoError(t, c.Exec(ctx, statements...))
	fixture.AwaitEqualData(t, c, ctx)
}

// failedUpgrade runs an upgrade that must fail, and checks its output.
func failedUpgrade(t *testing.T, c *drill.Cluster, flags string, want ...string) {
	t.Helper()
	out, err := c.Run(fixture.Timeout(t, 5*time.Minute), strings.Fields("engine upgrade --new-series "+flags)...)
	out = fmt.Sprint(out, err)
	t.Logf("engine upgrade %s: %s", flags, out)
	for _, w := range want {
		if err == nil || !strings.Contains(out, w) {
			t.Fatalf("the upgrade did not fail with %q", w)
		}
	}
}

// Whatever the later series cannot serve is refused while the member still runs unchanged: first by
// the table of incompatibilities, and then by the trial on a copy.
func TestSeriesUpgradeIsCheckedFirst(t *testing.T) {
	testenv.OnlyFull(t)
	c, _ := startBeforeUpgrade(t, 1)
	node := c.Nodes[0]
	before, err := node.Self(t.Context())
	fixture.NoError(t, err)
	execute(t, c, hashedTable, hashedView, nativeAccount, "CREATE PROCEDURE shop.list() SELECT library FROM shop.item",
		"CREATE TABLE shop.gone (id INT PRIMARY KEY)", "CREATE VIEW shop.stale AS SELECT id FROM shop.gone", "DROP TABLE shop.gone")
	all := []string{"account 'web'@'%'", "table shop.page: MD5()", "view shop.tokens", "procedure shop.list: library", "no member has changed"}
	failedUpgrade(t, c, "", all...)
	failedUpgrade(t, c, "--local", all...)

	execute(t, c, "DROP PROCEDURE shop.list", "DROP USER web")
	failedUpgrade(t, c, "--accept hash_in_table,hash_arguments", "fails on a copy of the data")

	execute(t, c, "DROP TABLE shop.page")
	failedUpgrade(t, c, "--accept hash_arguments", "view shop.tokens: Can't initialize", "(1)")

	after, err := node.Self(t.Context())
	if err != nil || after.Engine.PID != before.Engine.PID {
		t.Errorf("the server was restarted: %+v, %v", after.Engine, err)
	}
	if series, err := os.ReadFile(filepath.Join(node.Dir(), "mysql-series")); string(series) != "8.4\n" {
		t.Errorf("the node may run %q, %v", series, err)
	}
	if _, err := os.Stat(filepath.Join(node.Dir(), "mysqld.next")); err == nil {
		t.Error("the copy remains")
	}
}

// Without the trial, a member that fails on the later series is put back. Once the cause is gone,
// the upgrade completes with a full backup.
func TestFailedMemberIsPutBack(t *testing.T) {
	if *engines == "" {
		testenv.RunBy(t, "test-upgrade")
	}
	c, earlier := startBeforeUpgrade(t, 3)
	execute(t, c, hashedTable, hashedView, nativeAccount)
	backup := fixture.EnableBackups(t, c, t.TempDir())
	backup.RecordPoint(t)
	backup.Await(t)

	const accepted = "--accept hash_in_table,hash_arguments,native_password"
	failedUpgrade(t, c, "--no-trial "+accepted, "shop/page", "serves with MySQL 8.4")
	awaitEngines(t, c, nil, earlier.Version.Release())
	execute(t, c, "DROP TABLE shop.page")
	failedUpgrade(t, c, "--no-trial "+accepted, "view shop.tokens: Can't initialize", "serves with MySQL 8.4")
	awaitEngines(t, c, nil, earlier.Version.Release())
	execute(t, c, "DROP VIEW shop.tokens")

	ctx := fixture.Timeout(t, 10*time.Minute)
	if out := fixture.MustRun(t, ctx, c, "engine", "upgrade", "--new-series", "--accept", "native_password"); !strings.Contains(out, "backup is complete") {
		t.Errorf("no full backup: %s", out)
	}
	awaitEngines(t, c, nil, fixture.Engine.Version.Release())
	checkAccountRepair(t, c)
	fixture.RestoreAlone(t, backup.Target, backup.Key, c.User, c.Password) // refuses a full backup of an earlier series
}

func checkAccountRepair(t *testing.T, c *drill.Cluster) {
	t.Helper()
	ctx := fixture.Timeout(t, 2*time.Minute)
	if out, err := c.Run(ctx, "engine", "check"); err == nil || !strings.Contains(fmt.Sprint(out, err), "account 'web'@'%'") {
		t.Errorf("engine check does not report the account: %s, %v", out, err)
	}
	out := fixture.MustRun(t, ctx, c, "accounts", "reset", "web", "--admin")
	_, password, _ := strings.Cut(out, "only once: ")
	fixture.NoError(t, fixture.OpenAs(t, fixture.Master(t, c, ctx).RW, "web", strings.TrimSpace(password)).PingContext(ctx))
	t.Log(fixture.MustRun(t, ctx, c, "engine", "check"))
}

// A later series cannot open a full backup with a table that calls MD5(). A restore into that
// series succeeds nevertheless if the log drops the table, and names the account that stops working.
func TestRestoreIntoLaterSeriesPassesDroppedTable(t *testing.T) {
	if *engines == "" {
		testenv.RunBy(t, "test-upgrade")
	}
	c, earlier := startBeforeUpgrade(t, 1)
	execute(t, c, hashedTable, nativeAccount)
	b := fixture.EnableBackups(t, c, t.TempDir())
	b.RecordPoint(t)
	b.Await(t)
	execute(t, c, "DROP TABLE shop.page")
	b.RecordPoint(t)
	b.Await(t)

	dir := filepath.Join(fixture.TempDir(t), "r")
	cmd := exec.CommandContext(fixture.Timeout(t, 5*time.Minute), fixture.Program, "restore", "--from", b.Target, "--key-file", b.Key, "--dir", dir,
		"--engine", cmp.Or(fixture.Engine.Root, fixture.Engine.Basedir), "--series", fixture.Engine.Version.Series(), "--latest")
	cmd.Env = append(os.Environ(), install.EnvBasedir+"=", "PATH="+filepath.Dir(earlier.Server)+":"+os.Getenv("PATH"))
	out, err := cmd.CombinedOutput()
	t.Logf("restore: %s", out)
	if err != nil || !strings.Contains(string(out), "cannot open the backup") || !strings.Contains(string(out), "account 'web'@'%'") {
		t.Errorf("the restore has failed, or has not reported the table and the account: %v", err)
	}
	if release, err := mysqld.OpenedBy(filepath.Join(dir, "data", "mysqld")); install.Series(release) != fixture.Engine.Version.Series() {
		t.Errorf("the restored data is of MySQL %q, %v", release, err)
	}
}
