package operations

import (
	"errors"
	"fmt"
	"net"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// maintainMaster takes the master out for maintenance, stops and starts it, and brings it back. It then restarts
// only that node's mysqld, within a transaction of one of its clients.
func maintainMaster(t *testing.T, c *drill.Cluster) {
	ctx := fixture.Timeout(t, 3*time.Minute)
	fixture.AwaitServing(t, c)
	n := fixture.Master(t, c, ctx)
	id := fmt.Sprint(n.ID)
	checkOut := func() {
		t.Helper()
		for _, addr := range []string{n.RW, n.RO} {
			if _, err := net.Dial("tcp", addr); !errors.Is(err, syscall.ECONNREFUSED) {
				t.Errorf("a connection to %s: %v", addr, err)
			}
		}
	}
	if out := fixture.MustRun(t, ctx, c, "maintenance", "begin", id); !strings.Contains(out, "safe to stop") {
		t.Errorf("the output is %q", out)
	}
	checkOut()
	fixture.CheckRefused(t, c, "quorum", "maintenance", "begin", fmt.Sprint(fixture.OtherNode(c, n).ID))
	fixture.CheckRefused(t, c, "in maintenance", "switchover", "--to", id)
	fixture.NoError(t, errors.Join(n.Stop(ctx), n.Start()))
	fixture.AwaitServing(t, c)
	checkOut()
	fixture.MustRun(t, ctx, c, "maintenance", "end", id)

	db, err := c.Open(n.RW, "")
	fixture.NoError(t, err)
	defer db.Close()
	tx, err := db.BeginTx(ctx, nil)
	fixture.NoError(t, err)
	appendTo(t, n.Config(), "[engine.options]\nback_log = 77\n")
	fixture.MustRun(t, ctx, c, "member", "restart", id, "--engine-only")
	fixture.NoError(t, tx.Commit())
	fixture.NoError(t, drill.Eventually(ctx, func() error { return fixture.CheckValue(c, n, "SELECT @@back_log", "77") }))
	appendTo(t, n.Config(), "tls_version = \"TLSv1.3\"\n")
	fixture.CheckRefused(t, c, "tls_version", "member", "restart", id, "--engine-only")
}
