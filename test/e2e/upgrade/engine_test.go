package upgrade

import (
	"context"
	"errors"
	"flag"
	"fmt"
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

var engines = flag.String("engines", "", "releases of MySQL of earlier series, oldest first, separated by commas; see 'make test-upgrade'")

// TestUpgradeToNewerSeries upgrades a cluster through several MySQL release series, node by node
// and under load. At each step, one follower is upgraded first and then downgraded again.
func TestUpgradeToNewerSeries(t *testing.T) {
	if *engines == "" {
		testenv.RunBy(t, "test-upgrade")
	}
	testenv.OnlyLong(t) // only the long suite lets nodes initialize their own data, which they must do here with the old series
	newest := fixture.Engine.Basedir
	if fixture.Engine.Private() {
		newest = fixture.Engine.Root
	}
	var steps []string
	for release := range strings.SplitSeq(*engines, ",") {
		steps = append(steps, mysqltest.Release(t, release).Basedir)
	}
	steps = append(steps, newest)
	machine := filepath.Join(t.TempDir(), "engine") // the installation that all nodes use
	use := func(dir string) string {
		t.Helper()
		if err := errors.Join(os.RemoveAll(machine), os.Symlink(dir, machine)); err != nil {
			t.Fatal(err)
		}
		in, err := install.Find(t.Context(), install.Options{Basedir: dir})
		if err != nil {
			t.Fatal(err)
		}
		return in.Version.Release()
	}
	release := use(steps[0])
	t.Setenv(install.EnvBasedir, machine)
	c := fixture.Start(t, drill.Options{Extra: fixture.LongLease})
	w := fixture.Load(t, c)
	for i, dir := range steps[1:] {
		older := release
		release = use(dir)
		began := time.Now()
		refusedUpgrade(t, c, "later release series")
		first := fixture.SomeFollower(t, c)
		runUpgrade(t, c, "--new-series", "--first", fmt.Sprint(first.ID))
		awaitEngines(t, c, map[int]string{first.ID: release}, older)
		masterStaysOld(t, c, first)

		use(steps[i])
		refusedUpgrade(t, c, "cannot open data from a later release series")
		// Downgrade with a graceful restart, because a kill would interrupt the writes of the
		// node's clients.
		if err := errors.Join(first.Stop(fixture.Timeout(t, 2*time.Minute)), first.Start()); err != nil {
			t.Fatal(err)
		}
		awaitEngines(t, c, nil, older)

		use(dir)
		runUpgrade(t, c, "--new-series")
		awaitEngines(t, c, nil, release)
		t.Logf("from %s to %s in %v, longest pause %v", older, release, time.Since(began), w.Pause(began))
	}
	if n := w.Count(drill.Unknown); n > 0 {
		t.Errorf("%d writes have an unknown outcome: %v", n, w.Errors())
	}
	fixture.VerifyWorkload(t, c, w)
}

func runUpgrade(t *testing.T, c *drill.Cluster, args ...string) {
	t.Helper()
	out, err := c.Run(fixture.Timeout(t, 10*time.Minute), append([]string{"engine", "upgrade"}, args...)...)
	t.Logf("engine upgrade %s: %s", args, out)
	if err != nil {
		t.Fatal(err)
	}
}

func refusedUpgrade(t *testing.T, c *drill.Cluster, why string) {
	t.Helper()
	if out, err := c.Run(fixture.Timeout(t, time.Minute), "engine", "upgrade"); err == nil || !strings.Contains(out+err.Error(), why) {
		t.Errorf("engine upgrade: %q, %v, want %q", out, err, why)
	}
}

// masterStaysOld checks that a switchover selects a follower that still runs the old MySQL series.
// The parameter first is the only upgraded follower, which must not become the master.
func masterStaysOld(t *testing.T, c *drill.Cluster, first *drill.Node) {
	t.Helper()
	ctx := fixture.Timeout(t, 2*time.Minute)
	if out, err := c.Run(ctx, "switchover"); err != nil {
		t.Fatal(err, out)
	}
	if m, err := c.Master(ctx); err != nil || m == first {
		t.Errorf("the member with the later series is the master, %v", err)
	}
}

// awaitEngines waits until all nodes serve clients and run the given MySQL release. The map
// argument overrides the expected release for individual nodes, by node ID.
func awaitEngines(t *testing.T, c *drill.Cluster, other map[int]string, release string) {
	t.Helper()
	ctx := fixture.Timeout(t, 5*time.Minute)
	if err := drill.Eventually(ctx, func() error { return checkEngines(ctx, c, other, release) }); err != nil {
		t.Fatal(err)
	}
	if err := c.WaitServing(ctx); err != nil {
		t.Fatal(err)
	}
}

func checkEngines(ctx context.Context, c *drill.Cluster, other map[int]string, release string) error {
	for _, n := range c.Nodes {
		want := release
		if o := other[n.ID]; o != "" {
			want = o
		}
		if m, err := n.Self(ctx); err != nil || m.Engine.Version != want {
			return fmt.Errorf("node %d has MySQL %s, want %s, %v", n.ID, m.Engine.Version, want, err) //nolint:errorlint // err may be nil
		}
	}
	return nil
}
