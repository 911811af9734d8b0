package operations

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// A standby cluster gets keys, and then its primary is converted. The standby receives the conversion within
// a backlog, which it applies in batches. Storing their GTIDs during ALTER TABLESPACE mysql would deadlock its server.
func TestEncryptedStandbyFollowsConversionOfPrimary(t *testing.T) {
	testenv.OnlyFull(t)
	onlyEncryption(t)
	fixture.Parallel(t)
	options := drill.Options{Nodes: 1, Extra: separateTmpdir(t) + fixture.LongLease}
	primary, standby := fixture.Start(t, options), fixture.Start(t, options)
	ctx := fixture.Timeout(t, 10*time.Minute)
	restart := func(c *drill.Cluster) {
		fixture.NoError(t, errors.Join(c.Nodes[0].Stop(ctx), c.Nodes[0].Start()))
	}
	fixture.NoError(t, primary.Exec(ctx, "CREATE USER mover IDENTIFIED BY 'secret-1'",
		"GRANT SELECT, RELOAD, PROCESS, SHOW VIEW, TRIGGER, EVENT, LOCK TABLES, REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO mover",
		"CREATE DATABASE shop", "CREATE TABLE shop.t (id INT AUTO_INCREMENT PRIMARY KEY, v TEXT)", "INSERT INTO shop.t (v) VALUES ("+markerText+")"))
	fixture.ImportPassword(standby, "secret-1")
	fixture.MustRun(t, ctx, standby, "standby", "create", "--source", "mover@"+primary.Nodes[0].RW)
	fixture.NoError(t, standby.Encrypt())
	restart(standby)
	testenv.Eventually(t, "the notice about the keys", func() bool {
		self, _ := standby.Nodes[0].Self(ctx)
		return slices.ContainsFunc(self.Notices, func(p api.Problem) bool { return p.Name == problem.KeysOnDataVolume })
	})
	testenv.Eventually(t, "the reason why the standby is not converted", func() bool {
		out, err := standby.Run(ctx, convertArgs...)
		return err != nil && strings.Contains(out, "convert the source")
	})

	fixture.NoError(t, errors.Join(standby.Nodes[0].Stop(ctx), primary.Encrypt()))
	backlog := slices.Repeat([]string{"INSERT INTO shop.t (v) VALUES (" + markerText + ")"}, 1000)
	fixture.NoError(t, primary.Exec(ctx, backlog...))
	restart(primary)
	fixture.AwaitServing(t, primary)
	fixture.MustRun(t, ctx, primary, "read-only", "off") // the primary waits for its standby, which is stopped
	fixture.MustRun(t, ctx, primary, convertArgs...)
	fixture.NoError(t, primary.Exec(ctx, backlog...))
	fixture.NoError(t, standby.Nodes[0].Start())
	testenv.EventuallyNil(t, "the last row", func() error {
		return fixture.CheckValue(standby, standby.Nodes[0], "SELECT COUNT(*) FROM shop.t", "2001")
	})
	fixture.MustRun(t, ctx, standby, convertArgs...)

	restart(standby)
	testenv.Eventually(t, "a status that lists only the keys", func() bool {
		out, err := standby.Run(ctx, "encryption", "status")
		return err != nil && strings.Contains(out, "  the keys, which are on the volume of the data\n")
	})
	fixture.MustRun(t, ctx, standby, "config", "set", config.AcceptSharedVolumeKey, "true")
	fixture.MustRun(t, ctx, standby, "encryption", "status")
	if found := filesWithMarker(t, standby.Nodes[0].Dir()); len(found) > 0 {
		t.Errorf("the standby is encrypted, but the marker is in %q", found)
	}
}
