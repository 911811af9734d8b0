package migration

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/lab/netlab"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// partitionedImport is a migration with network partitions, both between the source server and the
// cluster, and between the members.
type partitionedImport struct {
	t           *testing.T
	ctx         context.Context
	c           *drill.Cluster
	old         *sourceServer
	addr        string // the address of the source server, for the test process and for all members
	localLink   *faultProxy
	memberLinks map[int]*faultProxy // each member's proxy to the source server, by node ID
	client      *writer             // an application that writes to the source server
}

func newPartitionedImport(t *testing.T) *partitionedImport {
	t.Helper()
	m := &partitionedImport{t: t, c: fixture.Start(t, drill.Options{Namespaces: true}),
		old: newSourceServer(t, "--gtid-mode=ON", "--enforce-gtid-consistency=ON"), memberLinks: map[int]*faultProxy{}}
	m.old.exec("CREATE DATABASE shop", "CREATE TABLE shop.orders (id INT PRIMARY KEY AUTO_INCREMENT, n INT, text TEXT)",
		"INSERT INTO shop.orders (n, text) SELECT -1, REPEAT('y', 3000) FROM information_schema.columns LIMIT 2500")
	ports, err := netlab.FreePorts(netlab.Loopback(), 1)
	if err != nil {
		t.Fatal(err)
	}
	server := m.old.Addr
	m.addr = net.JoinHostPort(netlab.Loopback(), strconv.Itoa(ports[0]))
	m.localLink = newFaultProxy(t, nil, m.addr, server)
	for _, n := range m.c.Nodes {
		m.memberLinks[n.ID] = newFaultProxy(t, n, m.addr, server)
	}
	fixture.ImportPassword(m.c, "secret-1")
	m.ctx = fixture.Timeout(t, 6*time.Minute)
	m.client = startWriter(t, server)
	return m
}

// cut partitions the source server from the import command and from all members, or heals that
// partition. The application is unaffected, because it connects to the source server directly.
func (m *partitionedImport) cut(yes bool) {
	m.localLink.setCut(yes)
	for _, w := range m.memberLinks {
		w.setCut(yes)
	}
}

func (m *partitionedImport) run(want string, args ...string) {
	m.t.Helper()
	if out, err := m.c.Run(m.ctx, args...); err != nil || !strings.Contains(out, want) {
		m.t.Fatalf("phxsql %v: %v\n%s", args, err, out)
	}
}

// importWithFault runs an import, and calls f concurrently once some of the rows have been copied.
// If cut is set, the connection to the source server is also partitioned at that point.
func (m *partitionedImport) importWithFault(cut bool, f func() error) {
	m.t.Helper()
	partlyCopied := m.localLink.after(3<<20, cut)
	done := make(chan error, 1)
	go func() {
		select {
		case <-partlyCopied:
			done <- f()
		case <-m.ctx.Done():
			done <- errors.New("no rows were copied")
		}
	}()
	m.run("phxsql import finish", "import", "--source", "mover@"+m.addr)
	if err := <-done; err != nil {
		m.t.Fatal(err)
	}
}

// awaitOtherLeader waits until a member other than the given node has become the leader, and
// replicates from the source server.
func (m *partitionedImport) awaitOtherLeader(than *drill.Node) {
	m.t.Helper()
	if err := drill.Eventually(m.ctx, func() error {
		if importLeader(m.t, m.c) == than {
			return errors.New("the partitioned node is still the leader")
		}
		return nil
	}); err != nil {
		m.t.Fatal(err)
	}
}

// partitionTime is how long a network partition lasts, unless the test heals it when a condition is
// met.
const partitionTime = 2 * time.Second

// TestImportSurvivesPartitions injects partitions in each step of a migration. It separates the
// source server from all nodes, the source server from only the leader, and the leader from the
// other members. Every step resumes automatically, or is undone by 'import abort'. The source
// server serves an application until the cluster takes over, and no write that the source server
// acknowledged is lost.
func TestImportSurvivesPartitions(t *testing.T) {
	testenv.OnlyLong(t)
	fixture.Parallel(t)
	m := newPartitionedImport(t)
	m.importWithFault(true, func() error {
		time.Sleep(partitionTime)
		m.localLink.setCut(false)
		return nil
	})
	leader := importLeader(t, m.c)
	m.memberLinks[leader.ID].setCut(true)
	m.awaitOtherLeader(leader)
	m.cut(true)
	before := m.client.acked.Load()
	if err := drill.Eventually(m.ctx, func() error {
		st, err := api.GetFollowStatus.Call(m.ctx, m.c.API())
		if err != nil || st.Connected || st.Problem == nil || m.client.acked.Load() < before+10 {
			return fmt.Errorf("%+v, %w", st, err)
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	m.cut(false)
	importLeader(t, m.c)
	m.run("has stopped replicating from "+m.addr, "import", "abort", "--remove")
	m.checkImportRemoved()

	master := fixture.Master(t, m.c, m.ctx)
	m.importWithFault(false, func() error {
		if err := master.Isolate(); err != nil {
			return err
		}
		time.Sleep(2 * partitionTime) // longer than a lease
		return master.Rejoin()
	})
	leader = importLeader(t, m.c)
	if err := leader.Isolate(); err != nil {
		t.Fatal(err)
	}
	m.awaitOtherLeader(leader)
	if err := leader.Rejoin(); err != nil {
		t.Fatal(err)
	}
	awaitSourceComparison(t, m.ctx, m.c, "")
	m.cutOver(importLeader(t, m.c))
	m.verify()
}

// checkImportRemoved checks that 'import abort --remove' has removed the import's schemas and
// accounts from the cluster.
func (m *partitionedImport) checkImportRemoved() {
	m.t.Helper()
	db, err := m.c.Open(fixture.Master(m.t, m.c, m.ctx).RW, "")
	if err != nil {
		m.t.Fatal(err)
	}
	defer db.Close()
	var schemas, accounts int
	err = db.QueryRowContext(m.ctx,
		"SELECT (SELECT COUNT(*) FROM information_schema.schemata WHERE schema_name IN ('shop', 'phxsql_import')), "+
			"(SELECT COUNT(*) FROM mysql.user WHERE user IN ('mover', 'cluster-import'))").
		Scan(&schemas, &accounts)
	if err != nil || schemas+accounts > 0 {
		m.t.Errorf("%d schemas and %d accounts of the import are left: %v", schemas, accounts, err)
	}
}

// cutOver finishes the import, and injects faults as soon as the source server has become
// read-only. It isolates the leader, and partitions all nodes from the source server.
func (m *partitionedImport) cutOver(leader *drill.Node) {
	m.t.Helper()
	healed := make(chan error, 1)
	go func() {
		for only := false; !only && m.ctx.Err() == nil; {
			_ = m.old.DB.QueryRowContext(m.ctx, "SELECT @@GLOBAL.super_read_only").Scan(&only)
		}
		m.cut(true)
		err := leader.Isolate()
		time.Sleep(partitionTime)
		m.cut(false)
		time.Sleep(partitionTime)
		healed <- errors.Join(err, leader.Rejoin())
	}()
	m.run("has taken over", "import", "finish")
	if err := <-healed; err != nil {
		m.t.Fatal(err)
	}
}

// verify compares all members, and checks that they have the application's rows.
func (m *partitionedImport) verify() {
	m.t.Helper()
	m.client.end()
	if err := m.c.WaitHealthy(m.ctx); err != nil {
		m.t.Fatal(err)
	}
	if err := m.c.Compare(m.ctx); err != nil {
		m.t.Error(err)
	}
	db, err := m.c.Open(m.c.Nodes[0].RW, "")
	if err != nil {
		m.t.Fatal(err)
	}
	defer db.Close()
	rows, different, err := countOrders(m.ctx, db)
	if acked := m.client.acked.Load(); err != nil || rows < 2500+acked || different != rows-2500+1 {
		m.t.Errorf("%d rows, %d distinct, %d acknowledged: %v", rows, different, acked, err)
	}
}
