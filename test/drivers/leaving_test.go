package main

import (
	"context"
	"database/sql"
	"errors"
	"net/netip"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// TestConnectingWhileNodesLeave stops the master, the holder of the virtual IP and a plain follower. Clients
// connect for each transaction, through HAProxy and through the virtual IP, and none may get an error.
func TestConnectingWhileNodesLeave(t *testing.T) {
	c := startCluster(t, "")
	ctx := fixture.Timeout(t, 5*time.Minute)
	addresses := runHAProxy(t, c, "default-server send-proxy-v2", "")
	rw := netip.MustParseAddrPort(c.Nodes[0].RW)
	ip := rw.Addr().As4()
	ip[3] = 100
	fixture.MustRun(t, ctx, c, "config", "set", "proxy.virtual_ip", netip.AddrFrom4(ip).String())
	addresses["of the virtual IP"] = netip.AddrPortFrom(netip.AddrFrom4(ip), rw.Port()).String()
	pools := map[string]*sql.DB{}
	for port, addr := range addresses {
		db, err := sql.Open("mysql", c.User+":"+c.Password+"@tcp("+addr+")/")
		fixture.NoError(t, err)
		defer db.Close()
		db.SetMaxIdleConns(0)
		pools[port] = db
	}
	holderOfVirtualIP(t, c)
	awaitUsable(t, pools)

	var done atomic.Bool
	var clients sync.WaitGroup
	defer clients.Wait()
	defer done.Store(true)
	for port, db := range pools {
		for range 3 {
			clients.Go(func() {
				for !done.Load() {
					if err := shortTransaction(ctx, db); err != nil {
						t.Errorf("port %s: %v", port, err)
						return
					}
				}
			})
		}
	}
	for _, role := range []string{"follower", "holder", "master"} {
		master, holder := fixture.Master(t, c, ctx), holderOfVirtualIP(t, c)
		n := map[string]*drill.Node{"master": master, "holder": holder, "follower": fixture.OtherNode(c, master, holder)}[role]
		t.Logf("stopping the %s, node %d", role, n.ID)
		fixture.NoError(t, errors.Join(n.Stop(ctx), n.Start()))
		fixture.AwaitServing(t, c)
	}
}

func shortTransaction(ctx context.Context, db *sql.DB) error {
	conn, err := db.Conn(ctx) // the pool would repeat a failed BEGIN
	if err != nil {
		return err
	}
	defer conn.Close()
	for _, statement := range []string{"BEGIN", "DO SLEEP(0.05)", "DO SLEEP(0.05)", "COMMIT"} {
		if _, err := conn.ExecContext(ctx, statement); err != nil {
			return err
		}
	}
	return nil
}

func holderOfVirtualIP(t *testing.T, c *drill.Cluster) (holder *drill.Node) {
	testenv.Eventually(t, "a node holds the virtual IP", func() bool {
		if st, err := c.Status(t.Context()); err == nil && st.VirtualIP != nil && st.VirtualIP.Holder != 0 {
			holder = c.Nodes[st.VirtualIP.Holder-1]
		}
		return holder != nil
	})
	return holder
}
