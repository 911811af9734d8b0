package recovery

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/recovery/archive"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// The setting backup.member names a member. That member must take the full backup, and verify it in
// the directory backup.staging_dir. 'phxsql restore --backup ID' must restore only the full backup,
// without the transactions that were archived after it.
func TestBackupUsesConfiguredMemberAndStagingDirectory(t *testing.T) {
	testenv.OnlyLong(t)
	fixture.Parallel(t)
	dir, err := os.MkdirTemp("", "stage") // the path must be short enough for a Unix socket
	fixture.NoError(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	target := t.TempDir()
	c := fixture.Start(t, drill.Options{Nodes: 3, Extra: fixture.LongLease + fmt.Sprintf("[backup]\nstaging_dir = %q\n", dir)})
	ctx := fixture.Timeout(t, 10*time.Minute)
	master, err := c.Master(ctx)
	fixture.NoError(t, err)
	member := c.Nodes[2] // do not select the default member, which is the follower with the lower ID
	if member == master {
		member = c.Nodes[1]
	}
	if out, err := c.Run(ctx, "config", "set", "backup.member", "9"); err == nil || !strings.Contains(out+err.Error(), "no member") {
		t.Errorf("an unknown member: %s, %v", out, err)
	}
	fixture.NoError(t, c.Exec(ctx, "CREATE DATABASE shop", "CREATE TABLE shop.orders (n INT PRIMARY KEY)", "INSERT INTO shop.orders VALUES (1)"))
	fixture.MustRun(t, ctx, c, "config", "set", "backup.member", fmt.Sprint(member.ID), "backup.time", "02:30 Asia/Shanghai", "backup.keep_monthly", "3")
	fixture.MustRun(t, ctx, c, "config", "set", "backup.target", target, "backup.public_key", "none")
	testenv.EventuallyNil(t, "a full backup by the chosen member", func() error {
		m, err := member.Self(ctx)
		if err == nil && (m.Backup == nil || m.Backup.FullBackups == 0) {
			err = fmt.Errorf("backup %+v, problems %v", m.Backup, m.Problems)
		}
		return err
	})
	fixture.MustRun(t, ctx, c, "backup", "test-restore", "--wait")
	if used, _ := filepath.Glob(filepath.Join(dir, fmt.Sprintf("%d-*", member.ID))); len(used) != 1 {
		t.Errorf("the member's staging directories are %q", used)
	}
	fixture.NoError(t, c.Exec(ctx, "INSERT INTO shop.orders VALUES (2)"))
	st, err := c.Status(ctx)
	fixture.NoError(t, err)
	store, err := archive.Open(target, archive.Options{})
	fixture.NoError(t, err)
	var v *archive.Inventory
	testenv.Eventually(t, "the archived commit", func() bool {
		v, err = archive.Of(store, st.Cluster).Inventory(ctx)
		return err == nil && v.Progress.At.After(st.Time)
	})
	password := filepath.Join(dir, "password")
	fixture.NoError(t, os.WriteFile(password, []byte(c.Password), 0o600))
	fixture.MustRun(t, ctx, c, "restore", "--from", target, "--backup", v.FullBackups[0].ID, "--dir", dir,
		"--table", "shop.orders", "--into", "shop.earlier", "--host", master.RW, "--user", c.User, "--password-file", password)
	var rows string
	fixture.NoError(t, fixture.OpenAs(t, master.RW, c.User, c.Password).QueryRowContext(ctx, "SELECT GROUP_CONCAT(n) FROM shop.earlier").Scan(&rows))
	if rows != "1" {
		t.Errorf("the full backup has the rows %s", rows)
	}
}
