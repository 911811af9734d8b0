package migration

import (
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/lab/netlab"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/replication/binlogserver"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// A primary waits for its standby only after an outage, and not after a failover, a rolling
// restart, or once the standby has been given up. If it is only cut off while the standby is
// promoted, it stops its writes when the sites reach each other again.
func TestPrimaryStopsWritesOnlyIfItsStandbyMayBePromoted(t *testing.T) {
	testenv.OnlyLong(t)
	fixture.Parallel(t)
	for _, nodes := range []int{1, 3} {
		t.Run(strconv.Itoa(nodes), func(t *testing.T) { runStandbyOutages(t, nodes) })
	}
}

func runStandbyOutages(t *testing.T, nodes int) {
	primary, standby := fixture.Start(t, drill.Options{Nodes: nodes}), fixture.Start(t, drill.Options{Nodes: 1, Extra: fixture.LongLease})
	ctx := fixture.Timeout(t, 10*time.Minute)
	fixture.NoError(t, primary.Exec(ctx, "CREATE USER site IDENTIFIED BY 'secret-1', cdc IDENTIFIED BY 'secret-1'", "GRANT REPLICATION SLAVE ON *.* TO cdc",
		"GRANT SELECT, RELOAD, PROCESS, SHOW VIEW, TRIGGER, EVENT, LOCK TABLES, REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO site",
		"CREATE DATABASE shop", "CREATE TABLE shop.t (id INT AUTO_INCREMENT PRIMARY KEY)"))
	ports, err := netlab.FreePorts(netlab.Loopback(), 1)
	fixture.NoError(t, err)
	addr := net.JoinHostPort(netlab.Loopback(), strconv.Itoa(ports[0]))
	link := newFaultProxy(t, nil, addr, primary.Nodes[0].RW)
	fixture.ImportPassword(standby, "secret-1")
	create := func() { fixture.MustRun(t, ctx, standby, "standby", "create", "--source", "site@"+addr) }
	const write = "INSERT INTO shop.t VALUES ()"
	neverRefuses := func(after string) {
		t.Helper()
		testenv.EventuallyNil(t, "a write after "+after, func() error {
			err := primary.Exec(ctx, write)
			if wire.HasCode(err, wire.CodePreventedByOption) {
				t.Fatalf("after %s: %v", after, err)
			}
			return err
		})
	}
	outage := func() {
		for _, n := range primary.Nodes {
			fixture.NoError(t, n.KillAll())
		}
		for _, n := range primary.Nodes {
			fixture.NoError(t, n.Start())
		}
	}
	create()
	report := binlogserver.StandbyReport{Cluster: "other", Event: binlogserver.StandbyReplicates}
	if _, err := fixture.OpenAs(t, primary.Nodes[0].RW, "cdc", "secret-1").ExecContext(ctx, report.Statement()); !wire.HasCode(err, wire.CodePrivilegeNeeded) {
		t.Errorf("a reader without RELOAD reports as a standby: %v", err)
	}

	link.setCut(true)
	fixture.NoError(t, fixture.Master(t, primary, ctx).KillServer())
	neverRefuses("a crash of mysqld")
	if nodes > 1 {
		fixture.NoError(t, primary.WaitHealthy(ctx))
		fixture.MustRun(t, ctx, primary, "rolling-restart")
		neverRefuses("a rolling restart")
		master := fixture.Master(t, primary, ctx)
		fixture.NoError(t, master.KillAll())
		neverRefuses("a failover")
		fixture.NoError(t, master.Start())
	}

	outage()
	requireReadOnly(t, ctx, primary, write)
	testenv.Eventually(t, "the problem", func() bool {
		out, _ := primary.Run(ctx, "status")
		return strings.Contains(out, "standby_awaited")
	})
	if nodes == 1 {
		fixture.MustRun(t, ctx, primary, "read-only", "off")
		neverRefuses("the operator's command")
	}
	link.setCut(false)
	testenv.EventuallyNil(t, "a write after the standby has connected", func() error { return primary.Exec(ctx, write) })

	fixture.MustRun(t, ctx, standby, "import", "abort")
	if err := standby.Exec(ctx, write); !wire.HasCode(err, wire.CodeSchemaReadOnly) {
		t.Errorf("a write to the aborted standby: %v", err)
	}
	outage()
	neverRefuses("the abort of the standby")

	create()
	link.setCut(true)
	fixture.MustRun(t, ctx, standby, "standby", "promote", "--accept", "data_loss")
	fixture.NoError(t, standby.Exec(ctx, write))
	link.setCut(false)
	requireSuperseded(t, ctx, primary)
	requireReadOnly(t, ctx, primary, write)
}
