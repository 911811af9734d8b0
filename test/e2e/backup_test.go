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
	"github.com/phxsql/phxsql/internal/harness/drill"
	"github.com/phxsql/phxsql/internal/harness/s3test"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/platform/identity"
	"github.com/phxsql/phxsql/internal/recovery/archive"
)

// s3Server is a real server for TestPointInTimeRecoveryFromS3.
var s3Server = flag.String("s3", "", "the `program` versitygw; 'make s3' builds it")

// saved is a cluster with backups, and what it held at a moment.
type saved struct {
	c           *drill.Cluster
	target, key string
	at          time.Time
	portrait    string
}

// backUp has a cluster make backups from now on, by the commands that a user types.
func backUp(t *testing.T, c *drill.Cluster, target string) *saved {
	t.Helper()
	s := &saved{c: c, target: target, key: filepath.Join(t.TempDir(), "backup.key")}
	ctx := limit(t, time.Minute)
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

// remember notes what the cluster holds now. Nobody writes meanwhile.
func (s *saved) remember(t *testing.T) {
	t.Helper()
	var err error
	if s.portrait, err = s.c.Portrait(limit(t, time.Minute), s.c.Nodes[0]); err != nil {
		t.Fatal(err)
	}
	s.at = time.Now()
}

// await waits until the target has a copy, and the log beyond the moment that was noted.
func (s *saved) await(t *testing.T) {
	t.Helper()
	err := drill.Eventually(limit(t, time.Minute), func() error {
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
	out, err := s.c.Run(limit(t, time.Minute), "backup", "list")
	if err != nil {
		t.Fatal(err)
	}
	t.Log(out)
}

// afterRestore uses the only node of a restored cluster.
type afterRestore func(*saved, *testing.T, *drill.Node)

// restore makes a new cluster beside the old one, and holds it against what was noted.
func (s *saved) restore(t *testing.T, id int, then afterRestore) {
	t.Helper()
	ctx := limit(t, 3*time.Minute)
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
	out, err := s.c.Run(ctx, "restore", "--from", s.target, "--key", s.key, "--config", n.Config(), "--at", s.at.UTC().Format("2006-01-02 15:04:05.000000")+" UTC")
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
		got, err := s.c.Portrait(ctx, n)
		if err == nil && got != s.portrait {
			err = errors.New(drill.Difference(s.portrait, got))
		}
		if err == nil { // it is a cluster, and not only data
			_, err = db.ExecContext(ctx, "CREATE DATABASE restored")
		}
		return err
	})
	if err != nil {
		t.Fatalf("%v\n%s", err, n.LogTail())
	}
	then(s, t, n)
}

// secondSite has the restored cluster follow the old one, without another copy of the data.
func (s *saved) secondSite(t *testing.T, n *drill.Node) {
	t.Helper()
	ctx := limit(t, time.Minute)
	importPassword(s.c, s.c.Password)
	if out, err := s.c.Run(ctx, "import", "--config", n.Config(), "--from", s.c.User+"@"+s.c.Nodes[0].RW, "--no-copy"); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	if err := s.c.Exec(ctx, "CREATE DATABASE IF NOT EXISTS site", "CREATE TABLE IF NOT EXISTS site.t (a INT PRIMARY KEY)", "REPLACE INTO site.t VALUES (7)"); err != nil {
		t.Fatal(err)
	}
	if err := drill.Eventually(ctx, func() error { return reads(s.c, n, "SELECT a FROM site.t", "7") }); err != nil {
		out, _ := s.c.Run(context.Background(), "import", "status", "--config", n.Config())
		t.Errorf("%v\n%s\n%s", err, out, n.LogTail())
	}
}

// oneTable brings a table of the moment that was noted into the running cluster.
func (s *saved) oneTable(t *testing.T) {
	t.Helper()
	ctx := limit(t, 3*time.Minute)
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
	t.Logf("brought back in %v: %s", time.Since(began).Round(10*time.Millisecond), out)
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("%v is left, %v", left, err)
	}
	db, err := s.c.Open(s.c.Nodes[0].RW, "drill")
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	var rows, want, same int
	err = db.QueryRowContext(ctx, "SELECT (SELECT COUNT(*) FROM writes), (SELECT COUNT(*) FROM kept), (SELECT COUNT(*) FROM writes JOIN kept USING (id, node, filler))").Scan(&rows, &want, &same)
	if err != nil || rows == 0 || rows != want || rows != same {
		t.Errorf("%d rows came back, of which %d are the same, want %d, %v", rows, same, want, err)
	}
}

// awaitTrial waits until a follower has restored the newest backup on trial since a time.
func (s *saved) awaitTrial(t *testing.T, since time.Time) api.BackupTrial {
	t.Helper()
	var trial api.BackupTrial
	err := drill.Eventually(limit(t, 3*time.Minute), func() error {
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

// tryDamaged changes one byte of the newest copy in the target. A trial restore finds that, and a
// new copy follows, which is good.
func (s *saved) tryDamaged(t *testing.T) {
	t.Helper()
	if out, err := s.c.Run(limit(t, 5*time.Minute), "backup", "verify", "--wait"); err != nil {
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
	damage(t, archive.Sub(store, st.Cluster), "data")
	since := time.Now()
	out, err := s.c.Run(limit(t, 5*time.Minute), "backup", "verify", "--wait")
	if exit, ok := errors.AsType[*exec.ExitError](err); !ok || exit.ExitCode() != 4 {
		t.Fatalf("verify --wait with a damaged backup: %v\n%s", err, out)
	}
	if trial := s.awaitTrial(t, since); !strings.Contains(string(trial.Wrong), archive.ErrDamaged.Error()) {
		t.Errorf("a damaged copy was tried: %+v", trial)
	}
	out, _ = s.c.Run(limit(t, time.Minute), "backup", "list")
	if !strings.Contains(out, archive.ErrDamaged.Error()) {
		t.Errorf("the list does not tell of the trial:\n%s", out)
	}
	found := time.Now()
	if trial := s.awaitTrial(t, found); trial.Wrong != "" {
		t.Errorf("the new copy was tried: %+v", trial)
	}
	for _, n := range s.c.Nodes {
		if left, err := filepath.Glob(filepath.Join(filepath.Dir(n.Config()), "*", "trial")); err != nil || len(left) > 0 {
			t.Errorf("%v is left, %v", left, err)
		}
	}
}

// damage changes a byte in the middle of the newest object of a folder.
func damage(t *testing.T, store archive.Store, folder string) {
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

// grow ends the old cluster, and has a new machine join the restored one as any other.
func (s *saved) grow(t *testing.T, first *drill.Node) {
	t.Helper()
	for _, n := range s.c.Nodes {
		if n == first {
			continue
		}
		if err := n.KillAll(); err != nil {
			t.Fatal(err)
		}
	}
	ctx := limit(t, 3*time.Minute)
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
		got, err := s.c.Portrait(ctx, n)
		if err == nil && got != s.portrait {
			err = errors.New(drill.Difference(s.portrait, got))
		}
		return err
	})
	if err != nil {
		t.Errorf("the second node: %v\n%s", err, n.LogTail())
	}
}

// pointInTimeRecovery has a cluster make backups while its masters are killed, and restores a moment from
// before the last change.
func pointInTimeRecovery(t *testing.T, c *drill.Cluster, target string, kills int, then afterRestore) *saved {
	t.Helper()
	s := backUp(t, c, target)
	endure(t, c, drill.KillMaster, kills)
	s.await(t) // no moment before the first copy comes back
	s.remember(t)
	if err := c.Exec(limit(t, time.Minute), "CREATE DATABASE later", "CREATE TABLE later.t (id INT PRIMARY KEY)"); err != nil {
		t.Fatal(err)
	}
	s.await(t)
	s.oneTable(t)
	s.restore(t, 4, then)
	return s
}

func TestPointInTimeRecovery(t *testing.T) {
	t.Parallel()
	s := pointInTimeRecovery(t, start(t, drill.Options{}), t.TempDir(), 1, (*saved).secondSite)
	s.restoreRepaired(t)
	s.tryDamaged(t)
}

func TestPointInTimeRecoveryAfterManyKills(t *testing.T) {
	testenv.OnlyLong(t)
	pointInTimeRecovery(t, start(t, drill.Options{}), t.TempDir(), 10, (*saved).grow)
}

func TestPointInTimeRecoveryFromS3(t *testing.T) {
	if *s3Server == "" {
		testenv.RunBy(t, "s3")
	}
	t.Setenv("AWS_ACCESS_KEY_ID", s3test.ID) // the nodes get it, too
	t.Setenv("AWS_SECRET_ACCESS_KEY", s3test.Secret)
	pointInTimeRecovery(t, start(t, drill.Options{}), "s3://"+s3test.Bucket+"/shop?endpoint="+s3test.Start(t, *s3Server), 2, (*saved).secondSite).tryDamaged(t)
}
