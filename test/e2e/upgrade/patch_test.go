package upgrade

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
	"github.com/phxsql/phxsql/internal/mysql/install"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

func TestPatchUpgradeKeepsSessions(t *testing.T) {
	testenv.OnlyLong(t)
	earlier, later := mysqltest.Release(t, "8.4.0"), mysqltest.Release(t, "8.4.2")
	machine := filepath.Join(t.TempDir(), "engine")
	fixture.NoError(t, os.Symlink(earlier.Basedir, machine))
	t.Setenv(install.EnvBasedir, machine)
	c := fixture.StartWithEngine(t, drill.Options{Extra: fixture.LongLease, SkipTimeZones: true}, earlier)
	ctx := fixture.Timeout(t, 10*time.Minute)
	w := fixture.Load(t, c)
	for _, n := range c.Nodes {
		db, err := c.Open(n.RW, "")
		fixture.NoError(t, err)
		defer db.Close()
		session, err := db.Conn(ctx)
		fixture.NoError(t, err)
		defer session.Close()
		defer func() {
			var version string
			if err := session.QueryRowContext(ctx, "SELECT VERSION()").Scan(&version); err != nil || version != "8.4.2" {
				t.Errorf("the session on node %d: %q, %v", n.ID, version, err)
			}
		}()
	}
	fixture.NoError(t, errors.Join(os.Remove(machine), os.Symlink(later.Basedir, machine)))
	runUpgrade(t, c)
	awaitEngines(t, c, nil, "8.4.2")
	if out := fixture.MustRun(t, ctx, c, "engine", "upgrade"); !strings.Contains(out, "already run") {
		t.Errorf("the repeated upgrade: %s", out)
	}
	if len(w.Errors()) > 0 {
		t.Errorf("writes have failed: %v", w.Errors())
	}
	fixture.VerifyWorkload(t, c, w)
}
