package operations

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

var convertArgs = []string{"encryption", "convert", "--accept", "blocked_writes"}

func TestConversionSurvivesInterruptionsUnderLoad(t *testing.T) {
	testenv.OnlyFull(t)
	onlyEncryption(t)
	c := fixture.Start(t, drill.Options{Extra: fixture.LongLease})
	ctx := fixture.Timeout(t, 15*time.Minute)
	fixture.NoError(t, c.Exec(ctx, "CREATE DATABASE odd", "USE odd", "SET sql_mode = 'NO_AUTO_VALUE_ON_ZERO,ALLOW_INVALID_DATES', foreign_key_checks = 0",
		"CREATE TABLE held (id INT AUTO_INCREMENT PRIMARY KEY, d DATE DEFAULT '0000-00-00', e ENUM('a'))",
		"INSERT INTO held VALUES (0, '2001-02-31', 'b')",
		"CREATE TABLE `a``?.b` (id INT, FOREIGN KEY (id) REFERENCES held (id))", "INSERT INTO `a``?.b` VALUES (9)"))
	backup := fixture.EnableBackups(t, c, t.TempDir())
	w := fixture.Load(t, c)
	addKeysNodeByNode(t, ctx, c)
	fixture.CheckRefused(t, c, "odd.held", "encryption", "convert")

	abandonConversion(t, ctx, c)
	interruptConversion(t, ctx, c, func(master *drill.Node) {
		before, _ := master.ServerPID()
		for _, flag := range []string{"--dry-run", "--accept=long_operation"} {
			if out := fixture.MustRun(t, ctx, c, "switchover", flag); !strings.Contains(out, "conversion to encryption") {
				t.Errorf("%s does not name the conversion: %s", flag, out)
			}
		}
		if after, err := master.ServerPID(); after != before {
			t.Errorf("the switchover has restarted mysqld: %v", err)
		}
	})
	interruptConversion(t, ctx, c, func(master *drill.Node) {
		killMaster(t, ctx, c, master)
		for command, want := range map[string]string{"status": "not checked", "rotate": "NOT rotated"} {
			if out, err := c.Run(ctx, "encryption", command); err == nil || strings.Count(out, want) != 1 {
				t.Errorf("%s with a member down: %v\n%s", command, err, out)
			}
		}
		fixture.NoError(t, master.Start())
	})

	backup.Await(t)
	for _, done := range []<-chan error{begin(ctx, c, "backup", "now"), begin(ctx, c, convertArgs...), begin(ctx, c, "encryption", "rotate")} {
		fixture.NoError(t, <-done)
	}
	fixture.VerifyWorkload(t, c, w)
	fixture.NoError(t, fixture.CheckValue(c, c.Nodes[0], "SELECT CONCAT_WS('/', id, d, e) FROM odd.held", "0/2001-02-31/"))
	fixture.MustRun(t, ctx, c, "backup", "test-restore", "--wait")
	joiner := fixture.StartJoin(t, c, 4, "--role", "witness")
	testenv.Eventually(t, "the refusal of a node without keys", func() bool {
		out, _ := c.Run(ctx, "status", "--config", joiner.Config())
		return strings.Contains(out+joiner.LogTail(), "node 4 has no encryption.key_dir")
	})
}

// addKeysNodeByNode checks that no table is encrypted before the last node has keys.
func addKeysNodeByNode(t *testing.T, ctx context.Context, c *drill.Cluster) {
	for _, n := range c.Nodes {
		_, err := api.EncryptTable.Call(ctx, c.API(), api.EncryptRequest{TableName: api.TableName{Schema: "odd", Table: "held"}})
		if err == nil || api.ToError(err).Name != "encryption_off" {
			t.Fatalf("a conversion before node %d has keys: %v", n.ID, err)
		}
		fixture.NoError(t, errors.Join(n.Encrypt(), n.Stop(ctx), n.Start()))
		fixture.AwaitServing(t, c)
		fixture.MustRun(t, ctx, c, "switchover", "--to", "1")
	}
	testenv.EventuallyNil(t, "the schema's default", func() error {
		return fixture.CheckValue(c, c.Nodes[0], "SELECT default_encryption FROM information_schema.schemata WHERE schema_name = 'odd'", "YES")
	})
}

// interruptConversion injects a fault while the copy of a table waits for a lock that the cluster cannot release.
func interruptConversion(t *testing.T, ctx context.Context, c *drill.Cluster, fault func(master *drill.Node)) {
	duringConversion(t, ctx, c, func() <-chan error { return begin(ctx, c, convertArgs...) }, fault)
}

// abandonConversion ends the command, which a follower has passed on. The master must kill the copy. Otherwise the copy
// would go on blocking clients, here until its lock wait has timed out.
func abandonConversion(t *testing.T, ctx context.Context, c *drill.Cluster) {
	running, interrupt := context.WithCancel(ctx)
	defer interrupt()
	args := slices.Concat(convertArgs, []string{"--config", fixture.SomeFollower(t, c).Config()})
	duringConversion(t, ctx, c, func() <-chan error { return begin(running, c, args...) }, func(master *drill.Node) {
		db := fixture.OpenSocket(t, master)
		defer db.Close()
		kills := func() (count int) {
			fixture.NoError(t, db.QueryRowContext(ctx, "SHOW GLOBAL STATUS LIKE 'Com_kill'").Scan(new(string), &count))
			return count
		}
		before := kills()
		interrupt()
		testenv.Eventually(t, "the end of the copy", func() bool {
			return errors.Is(db.QueryRowContext(ctx, runningCopy).Scan(new(int)), sql.ErrNoRows)
		})
		if kills() == before {
			t.Error("the copy has outlived its command")
		}
	})
}

const runningCopy = "SELECT 1 FROM information_schema.processlist WHERE info LIKE 'ALTER TABLE%held%'"

// duringConversion starts a conversion, and calls fault while its copy waits for a lock.
func duringConversion(t *testing.T, ctx context.Context, c *drill.Cluster, start func() <-chan error, fault func(master *drill.Node)) {
	master := fixture.Master(t, c, ctx)
	db := fixture.OpenSocket(t, master)
	holder, err := fixture.OpenSocket(t, master).BeginTx(ctx, nil)
	fixture.NoError(t, err)
	fixture.NoError(t, holder.QueryRowContext(ctx, "SELECT COUNT(*) FROM odd.held").Scan(new(int)))
	done := start()
	testenv.EventuallyNil(t, "the copy", func() error {
		return db.QueryRowContext(ctx, runningCopy).Scan(new(int))
	})
	fault(master)
	_ = holder.Rollback() // its server may be gone
	t.Log("the interrupted command:", <-done)
	fixture.AwaitServing(t, c)
}

func killMaster(t *testing.T, ctx context.Context, c *drill.Cluster, master *drill.Node) {
	fixture.NoError(t, master.KillAll())
	testenv.EventuallyNil(t, "another master", func() error { return c.MasterBesides(ctx, master) })
}

// begin runs a command in the background.
func begin(ctx context.Context, c *drill.Cluster, args ...string) <-chan error {
	done := make(chan error, 1)
	go func() {
		out, err := c.Run(ctx, args...)
		if err != nil {
			err = errors.Join(err, errors.New(out))
		}
		done <- err
	}()
	return done
}

func TestNewClusterEncryptsDumpsAndReportsPlainTable(t *testing.T) {
	testenv.OnlyFull(t)
	fixture.Parallel(t)
	c := fixture.Start(t, drill.Options{Nodes: 1, Extra: fixture.LongLease, Encrypted: true})
	ctx := fixture.Timeout(t, 3*time.Minute)
	fixture.NoError(t, c.Exec(ctx, "CREATE DATABASE a", "CREATE TABLE a.t (id INT PRIMARY KEY)",
		"CREATE DATABASE b /*!80016 DEFAULT ENCRYPTION='N' */", "CREATE TABLE b.t (id INT PRIMARY KEY)",
		"CREATE TABLE b.plain (id INT PRIMARY KEY) ENCRYPTION = 'N'"))
	report, err := api.GetEncryption.Call(ctx, c.API())
	if err != nil || report.Complete() || len(report.Tables) != 1 || report.Tables[0].Table != "plain" {
		t.Fatalf("got %+v, %v", report, err)
	}
	if !bytes.Contains(fixture.Metrics(t, c.Nodes[0]), []byte("\nphxsql_encrypted 0")) {
		t.Error("the metric does not show the plain table")
	}
	fixture.CheckRefused(t, c, "cannot be changed", "config", "set", "mysqld.default_table_encryption", "OFF")
	fixture.MustRun(t, ctx, c, convertArgs...)
	fixture.MustRun(t, ctx, c, "encryption", "rotate")
	out, err := c.Run(ctx, "encryption", "status")
	if err == nil || !strings.Contains(out, "engine.options.tmpdir") || !strings.Contains(out, "the keys, which are on the volume of the data") {
		t.Errorf("the status accepts temporary files or keys beside the data: %v\n%s", err, out)
	}
}
