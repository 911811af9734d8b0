package upgrade

import (
	"errors"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/release"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// The cluster's version rises only when all members are running this release. Until then, a node
// can return to the previous release. Afterward, that release refuses the node's data.
func TestClusterVersionDuringUpgrade(t *testing.T) {
	testenv.OnlyFull(t)
	program := previousProgram(t)
	c := fixture.Start(t, drill.Options{Program: program, Extra: fixture.LongLease})
	ctx := fixture.Timeout(t, 5*time.Minute)
	fixture.NoError(t, c.Exec(ctx, "CREATE DATABASE shop", "CREATE TABLE shop.t (id SERIAL PRIMARY KEY, n INT)"))
	restart := func(n *drill.Node) {
		t.Helper()
		fixture.NoError(t, errors.Join(n.Stop(ctx), n.Start(), c.WaitHealthy(ctx), c.Exec(ctx, "INSERT INTO shop.t (n) VALUES (1)")))
	}
	last := fixture.SomeFollower(t, c)
	fixture.NoError(t, replaceProgram(program, fixture.Program))
	restart(last)
	fixture.NoError(t, replaceProgram(program, *previousRelease))
	restart(last)

	fixture.NoError(t, replaceProgram(program, fixture.Program))
	for _, n := range c.Nodes {
		if n != last {
			restart(n)
		}
	}
	fixture.NoError(t, errors.Join(last.Stop(ctx), c.Exec(ctx, "INSERT INTO shop.t (n) VALUES (SLEEP(1))"))) // time for a premature increase
	awaitVersion(t, ctx, c, release.Previous)
	fixture.NoError(t, last.Start())
	awaitVersion(t, ctx, c, release.Current)
	fixture.RequireConverged(t, c)

	testenv.Eventually(t, "the version in the data directory", func() bool {
		stored, _ := datadir.ReadVersion(last.Dir())
		return stored == release.Current
	})
	fixture.NoError(t, last.Stop(ctx))
	out, err := exec.CommandContext(ctx, *previousRelease, "server", "--config", last.Config()).CombinedOutput()
	if err == nil || !strings.Contains(string(out), "node.json") {
		t.Errorf("the previous release has not refused the directory: %v\n%s", err, out)
	}
}
