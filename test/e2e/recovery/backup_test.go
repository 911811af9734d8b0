package recovery

import (
	"context"
	"errors"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/recovery/archive"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// s3Server selects a real S3 server program for startS3.
var s3Server = flag.String("s3", "", "the `program` minio; 'make test-s3' installs it")

// attachAsStandby makes the restored cluster replicate from the original cluster, without copying
// the data again.
func attachAsStandby(t *testing.T, s *fixture.Backup, n *drill.Node) {
	t.Helper()
	ctx := fixture.Timeout(t, time.Minute)
	fixture.ImportPassword(s.Cluster, s.Cluster.Password)
	if out, err := s.Cluster.Run(ctx, "import", "--config", n.Config(), "--source", s.Cluster.User+"@"+s.Cluster.Nodes[0].RW, "--no-copy"); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	if err := s.Cluster.Exec(ctx, "CREATE DATABASE IF NOT EXISTS site",
		"CREATE TABLE IF NOT EXISTS site.t (a INT PRIMARY KEY)", "REPLACE INTO site.t VALUES (7)"); err != nil {
		t.Fatal(err)
	}
	if err := drill.Eventually(ctx, func() error { return fixture.CheckValue(s.Cluster, n, "SELECT a FROM site.t", "7") }); err != nil {
		out, _ := s.Cluster.Run(context.Background(), "import", "status", "--config", n.Config())
		t.Errorf("%v\n%s\n%s", err, out, n.LogTail())
	}
	refuseStandbyInUse(t, s, n)
}

// refuseStandbyInUse checks that a restored cluster with writes of its own cannot become a standby.
func refuseStandbyInUse(t *testing.T, s *fixture.Backup, n *drill.Node) {
	t.Helper()
	ctx := fixture.Timeout(t, time.Minute)
	fixture.MustRun(t, ctx, s.Cluster, "import", "abort", "--config", n.Config())
	db, err := s.Cluster.Open(n.RW, "site")
	fixture.NoError(t, err)
	defer db.Close()
	fixture.MustRun(t, ctx, s.Cluster, "import", "abort", "--remove", "--config", n.Config()) // there is no copy to remove
	if _, err := db.ExecContext(ctx, "REPLACE INTO t VALUES (8)"); err == nil {
		t.Error("an aborted standby accepts a write")
	}
	fixture.MustRun(t, ctx, s.Cluster, "import", "finish", "--accept", "data_loss", "--config", n.Config())
	_, err = db.ExecContext(ctx, "REPLACE INTO t VALUES (8)")
	fixture.NoError(t, err)
	out, err := s.Cluster.Run(ctx, "import", "--config", n.Config(), "--source", s.Cluster.User+"@"+s.Cluster.Nodes[0].RW, "--no-copy")
	if err == nil || !strings.Contains(err.Error(), "clients have changed site.t") {
		t.Errorf("a cluster in use was not refused: %v\n%s", err, out)
	}
}

// restoreTable restores one table into the running cluster, as of the point in time that
// s.RecordPoint has saved.
func restoreTable(t *testing.T, s *fixture.Backup) {
	t.Helper()
	ctx := fixture.Timeout(t, 3*time.Minute)
	dir, err := os.MkdirTemp("", "phx") // the socket's path must be short
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	password := filepath.Join(t.TempDir(), "password")
	if err := os.WriteFile(password, []byte(s.Cluster.Password), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := s.Cluster.Exec(ctx, "RENAME TABLE drill.writes TO drill.kept"); err != nil {
		t.Fatal(err)
	}
	began := time.Now()
	out, err := s.Cluster.Run(ctx, "restore", "--from", s.Target, "--key-file", s.Key, "--dir", dir,
		"--at", s.At.UTC().Format("2006-01-02 15:04:05.000000")+" UTC",
		"--table", "drill.writes", "--into", "drill.writes", "--host", s.Cluster.Nodes[0].RW, "--user", s.Cluster.User, "--password-file", password)
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("table restored in %v: %s", time.Since(began).Round(10*time.Millisecond), out)
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("%v is left, %v", left, err)
	}
	db, err := s.Cluster.Open(s.Cluster.Nodes[0].RW, "drill")
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	var rows, want, same int
	err = db.QueryRowContext(ctx, "SELECT (SELECT COUNT(*) FROM writes), (SELECT COUNT(*) FROM kept), "+
		"(SELECT COUNT(*) FROM writes JOIN kept USING (id, node, filler))").
		Scan(&rows, &want, &same)
	if err != nil || rows == 0 || rows != want || rows != same {
		t.Errorf("%d rows were restored, of which %d match, want %d, %v", rows, same, want, err)
	}
}

// awaitTestRestore waits for a test restore after the given time, and returns its result. A test
// restore is how a member verifies the newest backup: it restores that backup on its own machine.
func awaitTestRestore(t *testing.T, s *fixture.Backup, since time.Time) api.BackupTrial {
	t.Helper()
	var trial api.BackupTrial
	err := drill.Eventually(fixture.Timeout(t, 3*time.Minute), func() error {
		st, err := s.Cluster.Status(context.Background())
		if err != nil {
			return err
		}
		for _, m := range st.Members {
			if b := m.Backup; b != nil && b.Trial != nil && b.Trial.At.After(since) {
				trial = *b.Trial
				return nil
			}
		}
		return errors.New("no test restore has run")
	})
	if err != nil {
		out, _ := s.Cluster.Run(context.Background(), "status")
		t.Fatalf("%v\n%s", err, out)
	}
	return trial
}

// verifyCorruptBackup corrupts one byte of the newest full backup. A test restore must detect the
// corruption, and the next full backup must pass its test restore.
func verifyCorruptBackup(t *testing.T, s *fixture.Backup) {
	t.Helper()
	if out, err := s.Cluster.Run(fixture.Timeout(t, 5*time.Minute), "backup", "test-restore", "--wait"); err != nil {
		t.Fatalf("test-restore --wait: %v\n%s", err, out)
	}
	store, err := archive.Open(s.Target, archive.Options{})
	if err != nil {
		t.Fatal(err)
	}
	st, err := s.Cluster.Status(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	corruptNewestObject(t, archive.Sub(store, st.Cluster), "data")
	since := time.Now()
	out, err := s.Cluster.Run(fixture.Timeout(t, 5*time.Minute), "backup", "test-restore", "--wait")
	if exit, ok := errors.AsType[*exec.ExitError](err); !ok || exit.ExitCode() != 4 {
		t.Fatalf("test-restore --wait with a damaged backup: %v\n%s", err, out)
	}
	if trial := awaitTestRestore(t, s, since); !strings.Contains(string(trial.Defect), archive.ErrDamaged.Error()) {
		t.Errorf("the test restore did not detect the corruption: %+v", trial)
	}
	out, _ = s.Cluster.Run(fixture.Timeout(t, time.Minute), "backup", "list")
	if !strings.Contains(out, archive.ErrDamaged.Error()) {
		t.Errorf("the list does not show the failed test restore:\n%s", out)
	}
	found := time.Now()
	if trial := awaitTestRestore(t, s, found); trial.Defect != "" {
		t.Errorf("the test restore of the new backup failed: %+v", trial)
	}
	for _, n := range s.Cluster.Nodes {
		if left, err := filepath.Glob(filepath.Join(filepath.Dir(n.Config()), "*", "trial")); err != nil || len(left) > 0 {
			t.Errorf("%v is left, %v", left, err)
		}
	}
}

// corruptNewestObject flips a bit in the middle of the newest object in a directory of the store.
func corruptNewestObject(t *testing.T, store archive.Store, folder string) {
	t.Helper()
	var newest archive.Object
	for o, err := range store.List(t.Context(), folder, "") {
		if err != nil {
			t.Fatal(err)
		}
		if o.Time.After(newest.Time) {
			newest = o
		}
	}
	b, err := store.Get(t.Context(), folder+"/"+newest.Name)
	if err != nil {
		t.Fatal(err)
	}
	b[len(b)/2] ^= 1
	if err := store.Put(t.Context(), folder+"/"+newest.Name, b); err != nil {
		t.Fatal(err)
	}
}

// growRestored kills the cluster from which the backup was taken. It then adds a node to the
// restored cluster with a normal join.
func growRestored(t *testing.T, s *fixture.Backup, first *drill.Node) {
	t.Helper()
	for _, n := range s.Cluster.Nodes {
		if n == first {
			continue
		}
		if err := n.KillAll(); err != nil {
			t.Fatal(err)
		}
	}
	ctx := fixture.Timeout(t, 3*time.Minute)
	want, err := s.Cluster.DumpState(ctx, first) // Restore has compared it with the backup, and then written to it
	fixture.NoError(t, err)
	token, err := s.Cluster.Run(ctx, "token", "create", "--config", first.Config())
	if err != nil {
		t.Fatal(err)
	}
	n, err := s.Cluster.Add(first.ID + 1)
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := s.Cluster.Forget(n); err != nil {
			t.Error(err)
		}
	}()
	if err := n.Join(token); err != nil {
		t.Fatal(err)
	}
	err = drill.Eventually(ctx, func() error {
		got, err := s.Cluster.DumpState(ctx, n)
		if err == nil && got != want {
			err = errors.New(drill.Difference(want, got))
		}
		return err
	})
	if err != nil {
		t.Errorf("the second node: %v\n%s", err, n.LogTail())
	}
}

// pointInTimeRecovery takes backups while masters are killed. It then records a point in time,
// makes one more change, and restores the cluster to the recorded point.
func pointInTimeRecovery(t *testing.T, c *drill.Cluster, target string, kills int, then fixture.AfterRestore) *fixture.Backup {
	t.Helper()
	s := fixture.EnableBackups(t, c, target)
	fixture.InjectUnderLoad(t, c, drill.KillMaster, kills)
	s.Await(t) // wait for the first full backup, because no earlier point in time can be restored
	s.RecordPoint(t)
	if err := c.Exec(fixture.Timeout(t, time.Minute), "CREATE DATABASE later", "CREATE TABLE later.t (id INT PRIMARY KEY)"); err != nil {
		t.Fatal(err)
	}
	s.Await(t)
	restoreTable(t, s)
	s.Restore(t, 4, then)
	return s
}

func TestPointInTimeRecovery(t *testing.T) {
	fixture.Parallel(t)
	pointInTimeRecovery(t, fixture.Start(t, drill.Options{}), t.TempDir(), 1, attachAsStandby)
}

// TestBackupsAfterRepairAndDamage restores a cluster after a repair, and lets a test restore find a damaged backup.
func TestBackupsAfterRepairAndDamage(t *testing.T) {
	testenv.OnlyFull(t)
	fixture.Parallel(t)
	s := fixture.EnableBackups(t, fixture.Start(t, drill.Options{}), t.TempDir())
	s.Await(t)
	s.RecordPoint(t)
	restoreRepaired(t, s)
	verifyCorruptBackup(t, s)
}

func TestPointInTimeRecoveryAfterManyKills(t *testing.T) {
	testenv.OnlyLong(t)
	pointInTimeRecovery(t, fixture.Start(t, drill.Options{}), t.TempDir(), 10, growRestored)
}

func TestPointInTimeRecoveryFromS3(t *testing.T) {
	if *s3Server == "" {
		testenv.RunBy(t, "test-s3")
	}
	target := startS3(t).Target("shop")
	s := pointInTimeRecovery(t, fixture.Start(t, drill.Options{}), target, 2, attachAsStandby)
	verifyCorruptBackup(t, s)
}
