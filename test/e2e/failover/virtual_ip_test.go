package failover

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"database/sql"
	"errors"
	"flag"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/events"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

var virtualIPMoves = flag.Int("virtual-ip-moves", 0, "run TestVirtualIPMoves with this many faults of each kind")

// virtualIP is a cluster with a virtual IP in its client network.
type virtualIP struct {
	*drill.Cluster
	t  *testing.T
	ip string
}

func startWithVirtualIP(t *testing.T) virtualIP {
	c := fixture.Start(t, drill.Options{Namespaces: true, Split: true})
	ip := netip.MustParseAddrPort(c.Nodes[0].RW).Addr().As4()
	ip[3] = 100
	v := virtualIP{c, t, netip.AddrFrom4(ip).String()}
	v.set("proxy.virtual_ip", v.ip)
	return v
}

// set changes cluster-wide settings. It retries, because the command fails while the master
// changes.
func (v virtualIP) set(pairs ...string) {
	v.t.Helper()
	testenv.EventuallyNil(v.t, "the settings change", func() error {
		_, err := v.Run(v.t.Context(), append([]string{"config", "set"}, pairs...)...)
		return err
	})
}

func (v virtualIP) run(args ...string) string {
	v.t.Helper()
	return fixture.MustRun(v.t, v.t.Context(), v.Cluster, args...)
}

// at returns an address that combines the virtual IP with the port of addr.
func (v virtualIP) at(addr string) string {
	_, port, _ := net.SplitHostPort(addr)
	return net.JoinHostPort(v.ip, port)
}

// holders returns the nodes that currently have the virtual IP on a network interface.
func (v virtualIP) holders() (list []*drill.Node) {
	for _, n := range v.Nodes {
		if l, err := n.Listen(v.ip + ":0"); err == nil {
			l.Close()
			list = append(list, n)
		}
	}
	return list
}

// awaitHolder waits until exactly one node has the virtual IP, and a client that connects to that
// IP receives the MySQL greeting. The holder must differ from the excluded node, which may be nil.
func (v virtualIP) awaitHolder(excluded *drill.Node) (holder *drill.Node) {
	v.t.Helper()
	testenv.EventuallyNil(v.t, "one node serves on the virtual IP", func() error {
		list := v.holders()
		if len(list) != 1 || list[0] == excluded {
			return fmt.Errorf("%d nodes have it", len(list))
		}
		holder = list[0]
		conn, err := net.DialTimeout("tcp", v.at(holder.RW), time.Second)
		if err != nil {
			return err
		}
		defer conn.Close()
		_ = conn.SetDeadline(time.Now().Add(5 * time.Second))
		_, err = conn.Read(make([]byte, 1))
		return err
	})
	return holder
}

// open returns a connection pool that verifies the server's certificate for the virtual IP.
func (v virtualIP) open(addr string) *sql.DB {
	cfg, err := mysql.ParseDSN(v.DSN(v.at(addr), ""))
	fixture.NoError(v.t, err)
	cfg.TLS = &tls.Config{RootCAs: x509.NewCertPool(), ServerName: v.ip}
	cfg.Timeout = 2 * time.Second
	cfg.ReadTimeout = 15 * time.Second
	testenv.Eventually(v.t, "a node has written the cluster's CA", func() bool {
		return slices.ContainsFunc(v.Nodes, func(n *drill.Node) bool {
			authority, _ := os.ReadFile(filepath.Join(fixture.MysqldDir(n), "data", "ca.pem"))
			return cfg.TLS.RootCAs.AppendCertsFromPEM(authority)
		})
	})
	connector, err := mysql.NewConnector(cfg)
	fixture.NoError(v.t, err)
	db := sql.OpenDB(connector)
	v.t.Cleanup(func() { db.Close() })
	return db
}

func (v virtualIP) awaitMaster(want *drill.Node) {
	v.t.Helper()
	testenv.Eventually(v.t, fmt.Sprintf("node %d is the master", want.ID), func() bool {
		m, err := want.Self(v.t.Context())
		return err == nil && m.Master
	})
}

// After the agent that holds the virtual IP is killed, another node must take over the address. The
// test also checks that the master role moves to the preferred zone.
func TestVirtualIPFailsOver(t *testing.T) {
	testenv.OnlyFull(t)
	fixture.Parallel(t)
	v := startWithVirtualIP(t)
	holder := v.awaitHolder(nil)
	fixture.NoError(t, holder.KillAgent())
	v.awaitHolder(holder)
	holder.Env = append(holder.Env, "PHXSQL_NODE_ZONE=east")
	fixture.NoError(t, holder.Start())
	for _, addr := range []string{holder.RW, holder.RO, holder.Split} {
		db := v.open(addr)
		db.SetMaxIdleConns(0)
		testenv.EventuallyNil(t, "a client logs in at "+v.at(addr), func() error { return db.PingContext(t.Context()) })
	}
	split := v.open(holder.Split)
	fixture.NoError(t, v.Exec(t.Context(), "CREATE DATABASE app", "CREATE TABLE app.t (id INT PRIMARY KEY)"))
	testenv.EventuallyNil(t, "a follower serves a read of the splitting port on the virtual IP", func() error {
		if _, err := split.ExecContext(t.Context(), "SELECT id FROM app.t"); err != nil {
			return err
		}
		st, err := v.Status(t.Context())
		if err == nil && !slices.ContainsFunc(st.Members, func(m api.MemberStatus) bool { return m.Split != nil && m.Split.FollowerReads > 0 }) {
			err = fmt.Errorf("the shares are %v", st.ReadShares)
		}
		return err
	})
	fixture.NoError(t, split.Close())
	testenv.Eventually(t, "the status, the events and the metrics show the holder", func() bool {
		list := v.holders()
		if len(list) != 1 {
			return false
		}
		status, _ := v.Run(t.Context(), "status")
		history, _ := fixture.Events(t.Context(), v.Cluster, list[0])
		return strings.Contains(status, fmt.Sprintf("virtual IP: %s on node%d", v.ip, list[0].ID)) &&
			strings.Contains(status, "reads on the splitting ports") &&
			strings.Contains(status, fmt.Sprintf("east: node%d", holder.ID)) &&
			slices.ContainsFunc(history, func(e events.Event) bool { return e.Kind == events.VirtualIPAcquired && int(e.Node) == list[0].ID }) &&
			strings.Contains(string(fixture.Metrics(t, list[0])), "phxsql_virtual_ip_held 1")
	})

	fixture.AwaitServing(t, v.Cluster)
	v.set("switchover.prefer_zone", "east", "switchover.return_after", "3s", "proxy.virtual_ip", "")
	v.awaitMaster(holder)
	testenv.Eventually(t, "no node has the address", func() bool { return v.holders() == nil })
}

// releasesLocks takes the virtual IP away from a node while a client that is connected to that IP
// holds a GET_LOCK() lock. The lock must be released long before TCP keepalive would detect the
// dead connection.
func (v virtualIP) releasesLocks(t *testing.T) {
	for name, move := range map[string]func(*drill.Node){
		"pause": func(holder *drill.Node) {
			fixture.NoError(t, holder.Pause())
			v.awaitHolder(holder)
			fixture.NoError(t, holder.Resume())
		},
		"unset": func(*drill.Node) { v.run("config", "unset", "proxy.virtual_ip") },
	} {
		fixture.NoError(t, v.Heal())
		fixture.AwaitServing(t, v.Cluster)
		v.set("proxy.virtual_ip", v.ip)
		holder := v.awaitHolder(nil)
		session, err := v.open(holder.RW).Conn(t.Context())
		fixture.NoError(t, err)
		_, err = session.ExecContext(t.Context(), "DO GET_LOCK(?, 0)", name)
		fixture.NoError(t, err)
		move(holder)
		var acquired bool
		other := fixture.OpenAs(t, fixture.OtherNode(v.Cluster, holder).RW, v.User, v.Password)
		if err := other.QueryRowContext(t.Context(), "SELECT GET_LOCK(?, 10)", name).Scan(&acquired); err != nil || !acquired {
			t.Errorf("%s: the lock is still held: %v", name, err)
		}
		session.Close()
	}
	v.set("proxy.virtual_ip", v.ip)
}

// rollsBack suspends the follower that holds the virtual IP while one of its clients has an open
// transaction. The master must roll the transaction back, and so release its row lock.
func (v virtualIP) rollsBack(t *testing.T) {
	fixture.NoError(t, v.Exec(t.Context(), "CREATE DATABASE lost", "CREATE TABLE lost.t (id INT PRIMARY KEY)"))
	holder, master := v.awaitFollowerAsHolder(t)
	tx, err := v.open(holder.RW).BeginTx(t.Context(), nil)
	fixture.NoError(t, err)
	_, err = tx.ExecContext(t.Context(), "INSERT INTO lost.t VALUES (1)")
	fixture.NoError(t, err)
	fixture.NoError(t, holder.Pause())
	began := time.Now()
	_, err = fixture.OpenAs(t, master.RW, v.User, v.Password).ExecContext(fixture.Timeout(t, 20*time.Second), "INSERT INTO lost.t VALUES (1)")
	t.Logf("the row was locked for %v", time.Since(began))
	fixture.NoError(t, errors.Join(err, holder.Resume()))
	if tx.Commit() == nil {
		t.Error("the abandoned transaction was acknowledged")
	}
}

// awaitFollowerAsHolder waits until a follower serves clients on the virtual IP. If the master
// holds the IP, it passes the IP to a follower only while no client is connected. The function
// therefore opens no connection until a follower has the IP.
func (v virtualIP) awaitFollowerAsHolder(t *testing.T) (holder, master *drill.Node) {
	testenv.Eventually(t, "a follower has the address", func() bool {
		list := v.holders()
		master = fixture.Master(t, v.Cluster, t.Context())
		return len(list) == 1 && list[0] != master
	})
	return v.awaitHolder(master), master
}

func TestVirtualIPMoves(t *testing.T) {
	if *virtualIPMoves == 0 {
		testenv.RunBy(t, "virtual-ip-drill")
	}
	v := startWithVirtualIP(t)
	t.Run("master rolls back the transaction of a frozen holder", v.rollsBack)
	t.Run("session survives the loss of the master", func(t *testing.T) {
		fixture.AwaitServing(t, v.Cluster)
		holder, master := v.awaitFollowerAsHolder(t)
		session, err := v.open(holder.RW).Conn(t.Context())
		fixture.NoError(t, err)
		defer session.Close()
		_, err = session.ExecContext(t.Context(), "SET @kept = 7")
		fixture.NoError(t, err)
		fixture.NoError(t, master.KillAll())
		testenv.EventuallyNil(t, "another node is the master", func() error { return v.MasterBesides(t.Context(), master) })
		var kept int
		if err := session.QueryRowContext(t.Context(), "SELECT @kept").Scan(&kept); err != nil || kept != 7 || v.awaitHolder(nil) != holder {
			t.Errorf("the session has %d: %v", kept, err)
		}
	})
	t.Run("former holder releases the locks of its sessions", v.releasesLocks)
	for name, fault := range map[string]func(*drill.Node) error{
		"kill": (*drill.Node).KillAll, "freeze": (*drill.Node).Pause, "partition": (*drill.Node).Isolate,
		"stop": func(n *drill.Node) error { return n.Stop(context.Background()) },
	} {
		var took []time.Duration
		for range *virtualIPMoves {
			fixture.NoError(t, v.Heal())
			fixture.AwaitServing(t, v.Cluster)
			time.Sleep(2 * time.Second) // a node does not vote just after its start
			holder := v.awaitHolder(nil)
			isMaster := holder == fixture.Master(t, v.Cluster, t.Context())
			began := time.Now()
			injected := make(chan error)
			go func() { injected <- fault(holder) }()
			v.awaitHolder(holder)
			took = append(took, time.Since(began).Round(10*time.Millisecond))
			t.Logf("%s node %d (master: %v): %v", name, holder.ID, isMaster, took[len(took)-1])
			fixture.NoError(t, <-injected)
		}
		slices.Sort(took)
		t.Logf("%s: a new holder greets clients after %v (median), %v (maximum)", name, took[len(took)/2], took[len(took)-1])
		if took[len(took)/2] > 2*time.Second {
			t.Errorf("%s: the median exceeds 2 s", name)
		}
	}
	t.Run("switchover by name pins the master", func(t *testing.T) {
		fixture.NoError(t, v.Heal())
		fixture.AwaitServing(t, v.Cluster)
		v.run("config", "set", "switchover.prefer", "1", "switchover.return_after", "3s")
		v.awaitMaster(v.Nodes[0])
		fixture.AwaitServing(t, v.Cluster)
		v.run("switchover", "--to", "2")
		time.Sleep(8 * time.Second)
		if status := v.run("status"); !strings.Contains(status, "master node2") || !strings.Contains(status, "master_pinned") {
			t.Errorf("the master has not stayed:\n%s", status)
		}
		if out := v.run("switchover"); !strings.Contains(out, "the master is node1 ") {
			t.Errorf("the command does not name the new master: %s", out)
		}
		v.awaitMaster(v.Nodes[0])
	})
	t.Run("address of a member is refused", func(t *testing.T) {
		fixture.AwaitServing(t, v.Cluster)
		for _, n := range v.Nodes {
			ip, _, _ := net.SplitHostPort(n.RW)
			if out, err := v.Run(t.Context(), "config", "set", "proxy.virtual_ip", ip); !strings.Contains(fmt.Sprint(out, err), ip+" is an address of") {
				t.Errorf("%s: %v", out, err)
			}
		}
	})
	t.Run("unknown preferred member is a problem", func(t *testing.T) {
		if out := v.run("config", "set", "switchover.prefer", "9"); strings.Contains(out, "not yet confirmed") {
			t.Errorf("the command has not waited for the members:\n%s", out)
		}
		testenv.Eventually(t, "the status shows the problem", func() bool { return strings.Contains(v.run("status"), "preferred_member_unknown") })
	})
	t.Run("address of a client is a conflict", func(t *testing.T) {
		conn, err := net.Dial("tcp", v.Nodes[0].RW)
		fixture.NoError(t, err)
		defer conn.Close()
		v.run("config", "set", "proxy.virtual_ip", conn.LocalAddr().(*net.TCPAddr).IP.String())
		testenv.Eventually(t, "the status shows the problem", func() bool { return strings.Contains(v.run("status"), "virtual_ip_conflict") })
		t.Log(v.run("status"), v.run("why"))
	})
}
