package e2e

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/harness/s3test"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/platform/identity"
	"github.com/phxsql/phxsql/internal/recovery/archive"
)

// s3Server is a real server for TestPointInTimeRecoveryFromS3.
var s3Server = flag.String("s3", "", "the `program` versitygw; 'make s3' builds it")

// backupFixture is a cluster with backups enabled, and a record of its data at one point in time.
type backupFixture struct {
	c           *drill.Cluster
	target, key string
	at          time.Time
	contents    string
}

// enableBackups turns on backups with the commands that an operator would use.
func enableBackups(t *testing.T, c *drill.Cluster, target string) *backupFixture {
	t.Helper()
	s := &backupFixture{c: c, target: target, key: filepath.Join(t.TempDir(), "backup.key")}
	ctx := timeout(t, time.Minute)
	out, err := c.Run(ctx, "backup", "key", s.key)
	if err != nil {
		t.Fatal(err)
	}
	_, public, _ := strings.Cut(out, "backup.public_key ")
	public, _, _ = strings.Cut(public, " ")
	if _, err := c.Run(ctx, "config", "set", "backup.public_key", public, "backup.target", s.target); err != nil {
		t.Fatal(err)
	}
	return s
}

// recordPoint records the current time and the cluster's data. There must be no concurrent writes.
func (s *backupFixture) recordPoint(t *testing.T) {
	t.Helper()
	var err error
	if s.contents, err = s.c.DumpState(timeout(t, time.Minute), s.c.Nodes[0]); err != nil {
		t.Fatal(err)
	}
	s.at = time.Now()
}

// await waits until the backup target has a full backup, and the log past the recorded point in
// time.
func (s *backupFixture) await(t *testing.T) {
	t.Helper()
	err := drill.Eventually(timeout(t, time.Minute), func() error {
		st, err := s.c.Status(context.Background())
		if err != nil {
			return err
		}
		for _, m := range st.Members {
			if b := m.Backup; b != nil && b.Copies > 0 && b.At.After(s.at) {
				return nil
			}
		}
		return errors.New("the target lacks something")
	})
	if err != nil {
		out, _ := s.c.Run(context.Background(), "status")
		t.Fatalf("%v\n%s", err, out)
	}
	out, err := s.c.Run(timeout(t, time.Minute), "backup", "list")
	if err != nil {
		t.Fatal(err)
	}
	t.Log(out)
}

// afterRestore is a further check on the only node of a restored cluster.
type afterRestore func(*backupFixture, *testing.T, *drill.Node)

// restore restores the recorded point in time into a new cluster next to the old one, and compares
// its data with the record.
func (s *backupFixture) restore(t *testing.T, id int, then afterRestore) {
	t.Helper()
	ctx := timeout(t, 3*time.Minute)
	n, err := s.c.Add(id)
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := s.c.Forget(n); err != nil {
			t.Error(err)
		}
	}()
	if _, err := identity.CreateSecret(filepath.Join(filepath.Dir(n.Config()), fmt.Sprintf("node%d.secret", id))); err != nil {
		t.Fatal(err)
	}
	began := time.Now()
	out, err := s.c.Run(ctx, "restore", "--from", s.target, "--key", s.key, "--config",
		n.Config(), "--at", s.at.UTC().Format("2006-01-02 15:04:05.000000")+" UTC")
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("restored in %v: %s", time.Since(began).Round(10*time.Millisecond), out)
	if err := n.Start(); err != nil {
		t.Fatal(err)
	}
	err = drill.Eventually(ctx, func() error {
		db, err := s.c.Open(n.RW, "")
		if err != nil {
			return err
		}
		defer db.Close()
		got, err := s.c.DumpState(ctx, n)
		if err == nil && got != s.contents {
			err = errors.New(drill.Difference(s.contents, got))
		}
		if err == nil { // the restored cluster must also accept writes
			_, err = db.ExecContext(ctx, "CREATE DATABASE restored")
		}
		return err
	})
	if err != nil {
		t.Fatalf("%v\n%s", err, n.LogTail())
	}
	then(s, t, n)
}

// attachAsStandby makes the restored cluster replicate from the old one, without copying the data
// again.
func (s *backupFixture) attachAsStandby(t *testing.T, n *drill.Node) {
	t.Helper()
	ctx := timeout(t, time.Minute)
	importPassword(s.c, s.c.Password)
	if out, err := s.c.Run(ctx, "import", "--config", n.Config(), "--from", s.c.User+"@"+s.c.Nodes[0].RW, "--no-copy"); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	if err := s.c.Exec(ctx, "CREATE DATABASE IF NOT EXISTS site",
		"CREATE TABLE IF NOT EXISTS site.t (a INT PRIMARY KEY)", "REPLACE INTO site.t VALUES (7)"); err != nil {
		t.Fatal(err)
	}
	if err := drill.Eventually(ctx, func() error { return checkValue(s.c, n, "SELECT a FROM site.t", "7") }); err != nil {
		out, _ := s.c.Run(context.Background(), "import", "status", "--config", n.Config())
		t.Errorf("%v\n%s\n%s", err, out, n.LogTail())
	}
}

// restoreTable restores one table, as of the recorded point in time, into the running cluster.
func (s *backupFixture) restoreTable(t *testing.T) {
	t.Helper()
	ctx := timeout(t, 3*time.Minute)
	dir, err := os.MkdirTemp("", "phx") // the socket's path must be short
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	password := filepath.Join(t.TempDir(), "password")
	if err := os.WriteFile(password, []byte(s.c.Password), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := s.c.Exec(ctx, "RENAME TABLE drill.writes TO drill.kept"); err != nil {
		t.Fatal(err)
	}
	began := time.Now()
	out, err := s.c.Run(ctx, "restore", "--from", s.target, "--key", s.key, "--dir", dir, "--at", s.at.UTC().Format("2006-01-02 15:04:05.000000")+" UTC",
		"--table", "drill.writes", "--into", "drill.writes", "--to", s.c.Nodes[0].RW, "--user", s.c.User, "--password-file", password)
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("table restored in %v: %s", time.Since(began).Round(10*time.Millisecond), out)
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("%v is left, %v", left, err)
	}
	db, err := s.c.Open(s.c.Nodes[0].RW, "drill")
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	var rows, want, same int
	err = db.QueryRowContext(ctx, "SELECT (SELECT COUNT(*) FROM writes), (SELECT COUNT(*) FROM kept), (SELECT COUNT(*) FROM writes JOIN kept USING (id, node, filler))").
		Scan(&rows, &want, &same)
	if err != nil || rows == 0 || rows != want || rows != same {
		t.Errorf("%d rows were restored, of which %d match, want %d, %v", rows, same, want, err)
	}
}

// awaitTestRestore waits until a follower has run a test restore of the newest backup after the
// given time.
func (s *backupFixture) awaitTestRestore(t *testing.T, since time.Time) api.BackupTrial {
	t.Helper()
	var trial api.BackupTrial
	err := drill.Eventually(timeout(t, 3*time.Minute), func() error {
		st, err := s.c.Status(context.Background())
		if err != nil {
			return err
		}
		for _, m := range st.Members {
			if b := m.Backup; b != nil && b.Trial != nil && b.Trial.At.After(since) {
				trial = *b.Trial
				return nil
			}
		}
		return errors.New("no backup was restored on trial")
	})
	if err != nil {
		out, _ := s.c.Run(context.Background(), "status")
		t.Fatalf("%v\n%s", err, out)
	}
	return trial
}

// verifyCorruptBackup corrupts one byte of the newest full backup. A test restore detects that, and
// the next full backup passes its test restore.
func (s *backupFixture) verifyCorruptBackup(t *testing.T) {
	t.Helper()
	if out, err := s.c.Run(timeout(t, 5*time.Minute), "backup", "verify", "--wait"); err != nil {
		t.Fatalf("verify --wait: %v\n%s", err, out)
	}
	store, err := archive.Open(s.target, archive.Options{})
	if err != nil {
		t.Fatal(err)
	}
	st, err := s.c.Status(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	corruptNewestObject(t, archive.Sub(store, st.Cluster), "data")
	since := time.Now()
	out, err := s.c.Run(timeout(t, 5*time.Minute), "backup", "verify", "--wait")
	if exit, ok := errors.AsType[*exec.ExitError](err); !ok || exit.ExitCode() != 4 {
		t.Fatalf("verify --wait with a damaged backup: %v\n%s", err, out)
	}
	if trial := s.awaitTestRestore(t, since); !strings.Contains(string(trial.Wrong), archive.ErrDamaged.Error()) {
		t.Errorf("the test restore did not detect the corruption: %+v", trial)
	}
	out, _ = s.c.Run(timeout(t, time.Minute), "backup", "list")
	if !strings.Contains(out, archive.ErrDamaged.Error()) {
		t.Errorf("the list does not show the failed test restore:\n%s", out)
	}
	found := time.Now()
	if trial := s.awaitTestRestore(t, found); trial.Wrong != "" {
		t.Errorf("the test restore of the new backup failed: %+v", trial)
	}
	for _, n := range s.c.Nodes {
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

// grow kills the old cluster, and adds a node to the restored cluster with a normal join.
func (s *backupFixture) grow(t *testing.T, first *drill.Node) {
	t.Helper()
	for _, n := range s.c.Nodes {
		if n == first {
			continue
		}
		if err := n.KillAll(); err != nil {
			t.Fatal(err)
		}
	}
	ctx := timeout(t, 3*time.Minute)
	token, err := s.c.Run(ctx, "token", "create", "--config", first.Config())
	if err != nil {
		t.Fatal(err)
	}
	n, err := s.c.Add(first.ID + 1)
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := s.c.Forget(n); err != nil {
			t.Error(err)
		}
	}()
	if err := n.Join(token); err != nil {
		t.Fatal(err)
	}
	err = drill.Eventually(ctx, func() error {
		got, err := s.c.DumpState(ctx, n)
		if err == nil && got != s.contents {
			err = errors.New(drill.Difference(s.contents, got))
		}
		return err
	})
	if err != nil {
		t.Errorf("the second node: %v\n%s", err, n.LogTail())
	}
}

// pointInTimeRecovery takes backups while masters are killed, and restores a point in time before
// the last change.
func pointInTimeRecovery(t *testing.T, c *drill.Cluster, target string, kills int, then afterRestore) *backupFixture {
	t.Helper()
	s := enableBackups(t, c, target)
	injectUnderLoad(t, c, drill.KillMaster, kills)
	s.await(t) // no point in time before the first full backup can be restored
	s.recordPoint(t)
	if err := c.Exec(timeout(t, time.Minute), "CREATE DATABASE later", "CREATE TABLE later.t (id INT PRIMARY KEY)"); err != nil {
		t.Fatal(err)
	}
	s.await(t)
	s.restoreTable(t)
	s.restore(t, 4, then)
	return s
}

func TestPointInTimeRecovery(t *testing.T) {
	t.Parallel()
	s := pointInTimeRecovery(t, start(t, drill.Options{}), t.TempDir(), 1, (*backupFixture).attachAsStandby)
	s.restoreRepaired(t)
	s.verifyCorruptBackup(t)
}

func TestPointInTimeRecoveryAfterManyKills(t *testing.T) {
	testenv.OnlyLong(t)
	pointInTimeRecovery(t, start(t, drill.Options{}), t.TempDir(), 10, (*backupFixture).grow)
}

func TestPointInTimeRecoveryFromS3(t *testing.T) {
	if *s3Server == "" {
		testenv.RunBy(t, "s3")
	}
	t.Setenv("AWS_ACCESS_KEY_ID", s3test.ID) // the nodes get it, too
	t.Setenv("AWS_SECRET_ACCESS_KEY", s3test.Secret)
	pointInTimeRecovery(t, start(t, drill.Options{}), "s3://"+s3test.Bucket+"/shop?endpoint="+s3test.Start(t, *s3Server),
		2, (*backupFixture).attachAsStandby).verifyCorruptBackup(t)
}
