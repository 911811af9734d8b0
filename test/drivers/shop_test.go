package main

import (
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/mysql/install"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// The shop is an application without retries, written for six stacks in testdata/shop. Each of WORKERS
// workers takes the next request ID, and runs STATEMENTS with it in one transaction. It waits PAUSE ms
// after each statement, and up to THINK ms after the request. Pools replace a connection after LIFETIME
// seconds. Besides the results that main.go describes, a worker prints "stage ID NAME" as it proceeds.
const (
	stageConnect     = "connect"     // it is getting a connection
	stageTransaction = "transaction" // its first statement has succeeded

	shopWorkers    = 2
	shopStatements = "SELECT sold FROM items WHERE id = MOD(?, 500);" +
		"INSERT INTO entries (client, id) VALUES ({client}, ?);" +
		"UPDATE items SET sold = sold + 1 WHERE id = MOD(CRC32(? * 100 + {client}), 500)"
)

// The kinds of address through which the shop connects.
const (
	viaVirtualIP = "virtual IP"
	viaHAProxy   = "HAProxy"
	viaHostList  = "host list"
	viaSurvivor  = "surviving node" // the address of a node that never fails
)

// stack is a driver with its pool or framework.
type stack struct {
	name       string
	program    []string
	checks     bool // it checks a connection with the server before each use, or connects for each request
	oneHost    bool // it takes no list of hosts
	sequential bool // each worker needs its own process
}

// shopClient is a process of the shop.
type shopClient struct {
	*pool
	stack   stack
	address string // one of shop.kinds
}

// shop is a cluster that all stacks use through all kinds of address.
type shop struct {
	*drill.Cluster
	t       *testing.T
	program string   // the file that the nodes run
	kinds   []string // of address
	clients []shopClient
}

func (e *examples) stacks() []stack {
	script := func(name string) string { return e.write(name, read(e.t, "testdata/shop/"+name)) }
	goShop := filepath.Join(e.dir, "shop")
	e.build("go", "build", "-o", goShop, e.write("shop.go", e.program("shop/shop.go.txt", example(e.t, "go-sql-driver", "go"))))
	e.build("javac", "-cp", java+"HikariCP.jar", "-d", e.dir, "testdata/shop/Shop.java")
	classes := e.dir + ":" + java + "mariadb-java-client.jar:" + java + "HikariCP.jar:" + java + "slf4j-api.jar"
	return []stack{
		{name: "Go", program: []string{goShop}},
		{name: "Node.js", program: []string{"node", script("shop.mjs")}},
		{name: "SQLAlchemy", program: []string{"/usr/bin/python3", script("shop.py"), "sqlalchemy"}, checks: true},
		{name: "Django", program: []string{"/usr/bin/python3", script("shop.py"), "django"}, oneHost: true},
		{name: "HikariCP", program: []string{"java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", classes, "Shop"}},
		{name: "PHP", program: []string{"php", script("shop.php")}, checks: true, sequential: true},
	}
}

// openShop starts a cluster and the shop's clients, whose pools keep a connection for the given time.
func openShop(t *testing.T, engine install.Install, lifetime time.Duration, moreKinds ...string) *shop {
	s := &shop{t: t, program: filepath.Join(fixture.TempDir(t), "phxsql"), kinds: append([]string{viaVirtualIP, viaHAProxy, viaHostList}, moreKinds...)}
	s.installProgram(fixture.Program)
	s.Cluster = startShopCluster(t, engine, s.program)
	addresses := s.provideAddresses()
	e := newExamples(t, s.Cluster)
	fixture.NoError(t, s.Exec(t.Context(), "CREATE TABLE shop.items (id INT PRIMARY KEY, sold INT)", "CREATE INDEX request ON shop.entries (client, id)",
		"INSERT INTO shop.items WITH RECURSIVE n (i) AS (SELECT 0 UNION SELECT i + 1 FROM n WHERE i < 499) SELECT i, 0 FROM n"))
	var list []driver
	for _, stack := range e.stacks() {
		processes := 1
		if stack.sequential {
			processes = shopWorkers
		}
		for _, kind := range slices.Repeat(s.kinds, processes) {
			if stack.oneHost && kind == viaHostList {
				continue
			}
			s.clients = append(s.clients, shopClient{stack: stack, address: kind})
			list = append(list, driver{name: stack.name + " through " + kind, program: stack.program, env: []string{
				"ADDRESSES=" + addresses[kind], "STATEMENTS=" + strings.ReplaceAll(shopStatements, "{client}", fmt.Sprint(len(s.clients))),
				fmt.Sprint("WORKERS=", shopWorkers), "PAUSE=80", "THINK=700", fmt.Sprint("LIFETIME=", lifetime.Seconds()),
			}})
		}
	}
	for i, p := range e.start(t.Context(), t, list...) {
		s.clients[i].pool = p
	}
	return s
}

// provideAddresses sets up each kind of address, and returns its hosts and ports.
func (s *shop) provideAddresses() map[string]string {
	var hosts []string
	for _, n := range s.Nodes {
		hosts = append(hosts, n.RW)
	}
	octets := netip.MustParseAddrPort(hosts[0]).Addr().As4()
	octets[3] = 100
	ip := netip.AddrFrom4(octets).String()
	s.run("config", "set", "proxy.virtual_ip", ip)
	s.holder()
	// HAProxy has the same address as the other clients, so the nodes cannot expect a PROXY header from it.
	balancer := runHAProxy(s.t, s.Cluster, "default-server send-proxy-v2", "")
	return map[string]string{viaVirtualIP: ip + ":3306", viaHAProxy: balancer["3306"], viaHostList: strings.Join(hosts, ","), viaSurvivor: s.survivor().RW}
}

func (s *shop) survivor() *drill.Node { return s.Nodes[len(s.Nodes)-1] }

func (s *shop) discardResults() {
	for _, c := range s.clients {
		c.takeResults()
	}
}

// run runs a command that must succeed.
func (s *shop) run(args ...string) {
	s.t.Helper()
	out := fixture.MustRun(s.t, fixture.Timeout(s.t, 10*time.Minute), s.Cluster, args...)
	s.t.Logf("%s phxsql %s\n%s", time.Now().Format(time.TimeOnly), strings.Join(args, " "), out)
}

func (s *shop) holder() *drill.Node { return holderOfVirtualIP(s.t, s.Cluster) }

// settle waits until all nodes serve, the requests in progress have ended, and each client has then
// completed several more. A pool has found its broken connections by then.
func (s *shop) settle() {
	fixture.AwaitServing(s.t, s.Cluster)
	now := time.Now()
	var pools []*pool
	for _, c := range s.clients {
		testenv.Eventually(s.t, "the requests of "+c.name+" end", func() bool {
			return c.countRequests(func(r request) bool { return r.began.Before(now) }) == 0
		})
		pools = append(pools, c.pool)
	}
	fixture.NoError(s.t, awaitProgress(s.t.Context(), pools))
}

// awaitTransactions waits for a moment at which at least n transactions are open.
func (s *shop) awaitTransactions(n int) {
	testenv.Eventually(s.t, "enough transactions are open", func() bool {
		open := 0
		for _, c := range s.clients {
			open += c.countRequests(func(r request) bool { return r.stage == stageTransaction })
		}
		return open >= n
	})
}

// countRequests counts the requests in progress that match.
func (p *pool) countRequests(matches func(request) bool) (n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, r := range p.running {
		if matches(r) {
			n++
		}
	}
	return n
}

// takeResults returns and forgets the results since its last call.
func (p *pool) takeResults() (done map[int64]bool, failed []failure, longest time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	done, p.done = p.done, map[int64]bool{}
	failed, p.failed = p.failed, nil
	longest, p.longest = p.longest, 0
	return done, failed, longest
}
