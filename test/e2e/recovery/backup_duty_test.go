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
