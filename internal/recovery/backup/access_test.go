package backup

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/platform/retry"
)

func memberWithTarget(t *testing.T, target string) *Backup {
	return New(Options{
		Server:  downServer{filepath.Join(t.TempDir(), "mysqld")},
		Cluster: func() string { return "C" }, Config: func() config.Backup { return config.Backup{Target: target, PublicKey: config.NoKey} },
		Size: func() (int64, error) { return 0, nil },
	})
}

func TestTargetThatAMemberCannotUseIsReported(t *testing.T) {
	for name, c := range map[string]struct {
		mount func(shared, own string) error
		want  string
	}{
		"shared":     {os.Symlink, ""},
		"missing":    {func(string, string) error { return nil }, "backup_target_unwritable"},
		"not shared": {func(_, own string) error { return os.Mkdir(own, 0o750) }, "backup_target_not_shared"},
	} {
		synctest.Test(t, func(t *testing.T) {
			shared, own := t.TempDir(), filepath.Join(t.TempDir(), "backup")
			if err := c.mount(shared, own); err != nil {
				t.Fatal(err)
			}
			member := memberWithTarget(t, own)
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			go AccessCheck{Backup: member, Eligible: func() bool { return true }, SenderFails: func() bool { return false },
				AskSender: memberWithTarget(t, shared).Sees}.Run(ctx)
			after := func(d time.Duration) (names string) {
				_ = retry.Sleep(ctx, d)
				synctest.Wait()
				for _, p := range member.Problems() {
					names += p.Name
				}
				return names
			}
			if got := after(2 * problemDelay); got != c.want {
				t.Errorf("%s: reported %q", name, got)
			}
			_ = os.RemoveAll(own)
			if err := os.Symlink(shared, own); err != nil {
				t.Fatal(err)
			}
			if got := after(2 * accessRetryEvery); got != "" {
				t.Errorf("%s: after the repair, reported %q", name, got)
			}
			after(3 * accessCheckEvery)
			if left, _ := os.ReadDir(filepath.Join(shared, "probes")); len(left) != 1 {
				t.Errorf("%s: %d probes are left", name, len(left))
			}
		})
	}
}
