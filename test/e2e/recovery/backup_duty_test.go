package recovery

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// The sender loses its staging directory. Another follower must serve the request for a full backup. Its copy is
// slow, and must restore exactly although tables change and the log exceeds its limit meanwhile.
func TestSlowBackupPassesToAnotherMember(t *testing.T) {
	testenv.OnlyLong(t)
	fixture.Parallel(t)
	dir, err := os.MkdirTemp("", "stage") // the path must be short enough for a Unix socket
	fixture.NoError(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	c := fixture.Start(t, drill.Options{Nodes: 3, Extra: fixture.LongLease + fmt.Sprintf("[backup]\nverify = \"0s\"\nstaging_dir = %q\n", dir)})
	ctx := fixture.Timeout(t, 10*time.Minute)
	awaitSender := func(what string, reached func(*api.Backup) bool) (sender api.MemberStatus) {
		t.Helper()
		err := retry.Until(ctx, 200*time.Millisecond, func() bool {
			st, _ := c.Status(ctx)
			n := slices.IndexFunc(st.Members, func(m api.MemberStatus) bool { return m.Backup != nil && reached(m.Backup) })
			if n >= 0 {
				sender = st.Members[n]
			}
			return n >= 0
		})
		if err != nil {
			t.Fatalf("wait for %s: %v", what, err)
		}
		t.Logf("%s: member %d", what, sender.ID)
		return sender
	}
	fixture.NoError(t, c.Exec(ctx, "CREATE DATABASE shop", "CREATE TABLE shop.t (id INT PRIMARY KEY, b LONGBLOB)", "INSERT INTO shop.t VALUES (1, '')"))
	fixture.EnableBackups(t, c, t.TempDir())
	first := awaitSender("the first backup", func(b *api.Backup) bool { return b.FullBackups > 0 && b.FullBackupProgress == nil })
	staging, _ := filepath.Glob(filepath.Join(dir, fmt.Sprintf("%d-*", first.ID)))
	fixture.NoError(t, os.RemoveAll(staging[0]))
	fixture.NoError(t, os.WriteFile(staging[0], nil, 0o600))
	fixture.MustRun(t, ctx, c, "config", "set", "copy.rate", "1MiB", "log.keep", "1MiB", "log.limit", "8MiB")
	fixture.MustRun(t, ctx, c, "backup", "now")
	next := awaitSender("the requested backup", func(b *api.Backup) bool { return b.FullBackupProgress != nil && b.FullBackupProgress.Staged > 1<<20 })
	if next.ID == first.ID || next.Master {
		t.Fatalf("member %d has taken over from member %d", next.ID, first.ID)
	}
	for n := range 12 {
		fixture.NoError(t, c.Exec(ctx, fmt.Sprintf("UPDATE shop.t SET b = REPEAT('%x', 1 << 19)", n),
			fmt.Sprintf("ALTER TABLE shop.t ADD c%d INT DEFAULT %[1]d, FORCE", n)))
		st, err := c.Status(ctx)
		fixture.NoError(t, err)
		awaitSender("the archived change", func(b *api.Backup) bool { return b.At.After(st.Time) })
	}
	fixture.MustRun(t, ctx, c, "config", "unset", "copy.rate")
	awaitSender("its end", func(b *api.Backup) bool { return b.FullBackups > first.Backup.FullBackups })
	fixture.MustRun(t, ctx, c, "backup", "test-restore", "--wait")
}

// MySQL serves one clone at a time. A slow local copy must delay neither a restart of its server nor a new member.
func TestSlowBackupGivesWay(t *testing.T) {
	testenv.OnlyLong(t)
	fixture.Parallel(t)
	c := fixture.Start(t, drill.Options{Nodes: 1, Extra: fixture.LongLease + "[copy]\nrate = \"1MiB\"\nreplay_rate = \"1KiB\"\n[backup]\nverify = \"0s\"\n"})
	ctx := fixture.Timeout(t, 10*time.Minute)
	sender := c.Nodes[0]
	await := func(n *drill.Node, what string, reached func(api.MemberStatus) bool) {
		t.Helper()
		err := retry.Until(ctx, 200*time.Millisecond, func() bool {
			m, err := n.Self(ctx)
			return err == nil && reached(m)
		})
		if err != nil {
			t.Fatalf("wait for %s: %v\n%s", what, err, n.LogTail())
		}
		t.Log(what)
	}
	staging := func(m api.MemberStatus) bool {
		return m.Backup != nil && m.Backup.FullBackupProgress != nil && m.Backup.FullBackupProgress.Staged > 1<<20 && m.Backup.FullBackupProgress.Bytes == 0
	}
	fixture.NoError(t, c.Exec(ctx, "CREATE DATABASE shop", "CREATE TABLE shop.t (id INT PRIMARY KEY, b LONGBLOB)",
		"INSERT INTO shop.t WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 1000) "+
			"SELECT i, CONCAT(RANDOM_BYTES(1024), RANDOM_BYTES(1024), RANDOM_BYTES(1024)) FROM n")) // enough log that a new member prefers a clone
	// The replay must not finish before the new member has made that choice.
	fixture.NoError(t, c.Exec(ctx, "CREATE TABLE shop.pairs (PRIMARY KEY (a, b)) SELECT x.id a, y.id b FROM shop.t x, shop.t y WHERE x.id <= 500"))
	s := fixture.EnableBackups(t, c, t.TempDir())
	await(sender, "the local copy", staging)
	fixture.NoError(t, sender.Stop(ctx))
	fixture.NoError(t, sender.Start())
	await(sender, "the local copy after a restart", staging)
	token, err := c.Run(ctx, "token", "create")
	fixture.NoError(t, err)
	n, err := c.Add(2)
	fixture.NoError(t, err)
	fixture.NoError(t, n.Join(token))
	await(n, "the new member's clone", func(m api.MemberStatus) bool {
		return m.Rebuild != nil && m.Rebuild.Phase == "copying" && m.Rebuild.Bytes > 1<<20
	})
	if m, err := sender.Self(ctx); err != nil || !staging(m) {
		t.Errorf("the new member has waited for the local copy: %+v, %v", m.Backup, err)
	}
	fixture.MustRun(t, ctx, c, "config", "set", "copy.rate", "100MiB")
	s.Await(t)
}
