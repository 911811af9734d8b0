package main

import (
	"database/sql"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/lab/netlab"
	"github.com/phxsql/phxsql/paxos"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// startHAProxy runs HAProxy, and returns a connection pool for each of its ports. The pools keep no idle
// connection, and have no timeouts of their own.
func startHAProxy(t *testing.T, c *drill.Cluster) map[string]*sql.DB {
	pools := map[string]*sql.DB{}
	for port, addr := range runHAProxy(t, c) {
		db, err := sql.Open("mysql", fmt.Sprintf("%s:%s@tcp(%s)/", c.User, c.Password, addr))
		fixture.NoError(t, err)
		t.Cleanup(func() { db.Close() })
		db.SetMaxIdleConns(0)
		pools[port] = db
	}
	return pools
}

// runHAProxy runs HAProxy with the configuration from the manual's page "Connecting", changed by pairs of
// old and new text. It returns the address that stands for each port of the manual.
func runHAProxy(t *testing.T, c *drill.Cluster, changes ...string) map[string]string {
	ports, err := netlab.FreePorts(netlab.Loopback(), 3)
	fixture.NoError(t, err)
	pairs := append(hostNames(c, ":"), changes...)
	addresses := map[string]string{}
	for i, port := range []string{"3305", "3306", "3307"} {
		addresses[port] = net.JoinHostPort(netlab.Loopback(), strconv.Itoa(ports[i]))
		pairs = append(pairs, "bind :"+port, "bind "+addresses[port])
	}
	path := filepath.Join(t.TempDir(), "haproxy.cfg")
	fixture.NoError(t, os.WriteFile(path, []byte(strings.NewReplacer(pairs...).Replace(example(t, "Load balancer", "haproxy"))), 0o600))
	cmd := exec.CommandContext(t.Context(), "haproxy", "-dW", "-db", "-f", path) // -dW refuses a configuration with warnings
	cmd.Stdout, cmd.Stderr = t.Output(), t.Output()
	fixture.NoError(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() })
	return addresses
}

// awaitUsable waits until ten consecutive new sessions work on each port. Ten sessions are enough
// for HAProxy to try every node that it considers healthy.
func awaitUsable(t *testing.T, pools map[string]*sql.DB) {
	for port, db := range pools {
		testenv.EventuallyNil(t, "new sessions work on port "+port, func() error {
			ctx := fixture.Timeout(t, 20*time.Second)
			for range 10 {
				if _, err := db.ExecContext(ctx, "SELECT 1"); err != nil {
					return err
				}
			}
			return nil
		})
	}
}

func TestConnectingThroughHAProxy(t *testing.T) {
	// Configure the whole address range of the test networks as trusted load balancers. The range
	// includes the members' own addresses, as a cloud subnet would.
	c := startCluster(t, strings.Replace(example(t, "Load balancer", "toml"), "192.0.2.7", "10.128.0.0/9", 1))
	pools := startHAProxy(t, c)
	awaitUsable(t, pools)
	for _, statement := range []string{"CREATE DATABASE shop", "CREATE TABLE shop.t (id INT AUTO_INCREMENT PRIMARY KEY)"} {
		_, err := pools["3306"].ExecContext(t.Context(), statement)
		fixture.NoError(t, err)
	}
	const insert = "INSERT INTO shop.t VALUES ()"
	for port, db := range pools {
		var user string
		fixture.NoError(t, db.QueryRowContext(t.Context(), "SELECT USER()").Scan(&user))
		if want := c.User + "@127.0.0.1"; user != want {
			t.Errorf("port %s: the server sees %s, want %s", port, user, want)
		}
		_, err := db.ExecContext(t.Context(), "CREATE DATABASE d"+port)
		if refused, ok := errors.AsType[*mysql.MySQLError](err); (port == "3307") != (ok && refused.Number == 1290) || (!ok && err != nil) {
			t.Errorf("port %s: a write returns %v", port, err)
		}
	}
	for _, x := range []struct {
		name  string
		fault fault
		ends  bool // the node's sessions end without a timeout in the client
	}{{"kill", kill, true}, {"power", cutPower, true}, {"freeze", freeze, false}, {"partition", partition, false}} {
		t.Run(x.name, func(t *testing.T) {
			ctx := fixture.Timeout(t, 3*time.Minute)
			sessions := spreadSessions(t, c, pools["3306"])
			master := fixture.Master(t, c, ctx)
			heal := x.fault(t, master)
			if x.ends {
				var continued int
				for _, conn := range sessions {
					if _, err := conn.ExecContext(ctx, insert); err == nil {
						continued++
					}
				}
				if ctx.Err() != nil || continued != 2 {
					t.Errorf("%d of 3 sessions continue, want the 2 on the followers: %v", continued, ctx.Err())
				}
			}
			awaitUsable(t, pools)
			_, err := pools["3306"].ExecContext(ctx, insert)
			fixture.NoError(t, errors.Join(err, heal()))
			fixture.AwaitServing(t, c)
		})
	}
}

// spreadSessions opens one read-write session on each node, through HAProxy.
func spreadSessions(t *testing.T, c *drill.Cluster, pool *sql.DB) []*sql.Conn {
	byNode := map[paxos.NodeID]*sql.Conn{}
	master := paxos.NodeID(fixture.Master(t, c, t.Context()).ID)
	testenv.Eventually(t, "HAProxy uses all nodes", func() bool {
		conn, err := pool.Conn(t.Context())
		fixture.NoError(t, err)
		var id uint32
		fixture.NoError(t, conn.QueryRowContext(t.Context(), "SELECT CONNECTION_ID()").Scan(&id))
		list, err := api.ListSessions.Call(t.Context(), c.API())
		fixture.NoError(t, err)
		i := slices.IndexFunc(list.Sessions, func(s api.Session) bool { return s.Server == master && s.ID == id })
		if i < 0 || byNode[list.Sessions[i].Via] != nil {
			conn.Close()
			return false
		}
		t.Cleanup(func() { conn.Close() })
		byNode[list.Sessions[i].Via] = conn
		return len(byNode) == len(c.Nodes)
	})
	return slices.Collect(maps.Values(byNode))
}
