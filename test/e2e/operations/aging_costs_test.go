package operations

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/platform/proc"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

var (
	agingUUIDs    = flag.Int("aging-uuids", 0, "instead of the drill, TestAging prints the costs of a cluster with this many UUIDs")
	agingAccounts = flag.Int("aging-accounts", 0, "instead of the drill, TestAging prints the costs of a cluster with this many accounts")
)

const (
	costPeriod    = 30 * time.Second // the length of each measurement
	youngAccounts = 100
	costPassword  = "Each-account-has-1-password"
)

// subject is a cluster or a stock server whose costs are measured.
type subject struct {
	aging
	name     string
	addr     string
	accounts int
}

// nodeCosts is the sum over a cluster's nodes.
type nodeCosts struct {
	agents, servers time.Duration // CPU time
	allocated       float64       // by the agents, in bytes
}

// printCostsOfAge runs the same work on a young and an old cluster at the same time.
func printCostsOfAge(t *testing.T) {
	ctx := fixture.Timeout(t, time.Hour)
	if *agingUUIDs > 0 {
		t.Run("UUIDs", func(t *testing.T) { printCostsOfUUIDs(t, ctx) })
	}
	if *agingAccounts > 0 {
		t.Run("accounts", func(t *testing.T) { printCostsOfAccounts(t, ctx) })
	}
}

func printCostsOfUUIDs(t *testing.T, ctx context.Context) {
	young, old := startClusterSubject(t, ctx, "young cluster"), startClusterSubject(t, ctx, "old cluster")
	young.addUUIDs(2)
	old.addUUIDs(*agingUUIDs - 1)
	both := []*subject{young, old}
	compareCosts(t, "idle", both, time.Second, func(*subject) {})
	compareCosts(t, "50 commits a second", both, time.Second/50, func(s *subject) { s.exec("INSERT INTO shop.orders VALUES ()") })
}

func printCostsOfAccounts(t *testing.T, ctx context.Context) {
	all := []*subject{
		startClusterSubject(t, ctx, "young cluster"), startClusterSubject(t, ctx, "old cluster"),
		startStockSubject(t, ctx, "young stock server"), startStockSubject(t, ctx, "old stock server"),
	}
	for i, s := range all {
		s.addAccounts([]int{youngAccounts, *agingAccounts}[i%2])
	}
	compareCosts(t, "idle", all[:2], time.Second, func(*subject) {})
	compareCosts(t, "20 logins a second", all, time.Second/20, func(s *subject) { s.logIn(accountName(1)) })
	compareCosts(t, "CREATE USER and first login, once a second", all, time.Second, func(s *subject) {
		s.accounts++
		s.exec(fmt.Sprintf("CREATE USER %s IDENTIFIED BY '%s'", accountName(s.accounts), costPassword))
		s.logIn(accountName(s.accounts))
	})
}

func startClusterSubject(t *testing.T, ctx context.Context, name string) *subject {
	c := fixture.Start(t, drill.Options{Extra: fixture.LongLease})
	s := &subject{aging: aging{T: t, ctx: ctx, cluster: c}, name: name, addr: fixture.Master(t, c, ctx).RW}
	s.admin = fixture.OpenAs(t, s.addr, c.User, c.Password)
	s.exec("CREATE DATABASE shop", "CREATE TABLE shop.orders (id INT AUTO_INCREMENT PRIMARY KEY)")
	return s
}

func startStockSubject(t *testing.T, ctx context.Context, name string) *subject {
	server := mysqltest.Start(t, mysqltest.Options{TCP: true, StockDefaults: true})
	return &subject{aging: aging{T: t, ctx: ctx, admin: server.DB}, name: name, addr: server.Addr}
}

// addUUIDs commits an empty transaction under each of n new UUIDs.
func (s *subject) addUUIDs(n int) {
	master := fixture.OpenSocket(s.T, fixture.Master(s.T, s.cluster, s.ctx))
	defer master.Close()
	for i := range n {
		for _, text := range []string{fmt.Sprintf("SET gtid_next = '%08x-71ca-11e1-9e33-c80aa9429562:1'", uint32(i)*2654435761), "BEGIN", "COMMIT"} {
			_, err := master.ExecContext(s.ctx, text)
			fixture.NoError(s.T, err)
		}
	}
	fixture.AwaitEqualData(s.T, s.cluster, s.ctx)
}

func accountName(n int) string { return fmt.Sprint("account", n) }

// addAccounts creates accounts until there are the given number. In a cluster, each logs in once, which fills the password cache.
func (s *subject) addAccounts(total int) {
	const perStatement = 50 // a statement blocks all other sessions, for about 10 ms per account once there are 10,000
	s.exec(fmt.Sprintf("CREATE USER model IDENTIFIED BY '%s'", costPassword))
	var hash []byte
	fixture.NoError(s.T, s.admin.QueryRowContext(s.ctx, "SELECT authentication_string FROM mysql.user WHERE user = 'model'").Scan(&hash))
	for s.accounts < total {
		var names, definitions []string
		for range min(perStatement, total-s.accounts) {
			s.accounts++
			names = append(names, accountName(s.accounts))
			definitions = append(definitions, fmt.Sprintf("%s IDENTIFIED WITH caching_sha2_password AS 0x%x", accountName(s.accounts), hash))
		}
		s.exec("CREATE USER " + strings.Join(definitions, ", "))
		if s.cluster != nil {
			for _, name := range names {
				s.logIn(name)
			}
		}
	}
	s.Logf("%s: %d accounts", s.name, s.accounts)
}

func (s *subject) logIn(user string) {
	db := fixture.OpenAs(s.T, s.addr, user, costPassword)
	fixture.NoError(s.T, errors.Join(db.PingContext(s.ctx), db.Close()))
}

func (s *subject) costs() (c nodeCosts) {
	if s.cluster == nil {
		return c
	}
	for _, n := range s.cluster.Nodes {
		server, err := n.ServerPID()
		fixture.NoError(s.T, err)
		c.agents += s.cpuTime(n.PID())
		c.servers += s.cpuTime(server)
		c.allocated += s.metric(n, "go_memstats_alloc_bytes_total")
	}
	return c
}

func (s *subject) cpuTime(pid int) time.Duration {
	stat, err := proc.StatOf(pid)
	fixture.NoError(s.T, err)
	return stat.Busy
}

// compareCosts calls work for each subject in turn, once per interval. It prints the median time of a call, and what
// each cluster has used per second.
func compareCosts(t *testing.T, what string, subjects []*subject, interval time.Duration, work func(*subject)) {
	before, latencies := map[*subject]nodeCosts{}, map[*subject][]time.Duration{}
	for _, s := range subjects {
		before[s] = s.costs()
	}
	began := time.Now()
	for range retry.Every(fixture.Timeout(t, costPeriod), interval) {
		for _, s := range subjects {
			start := time.Now()
			work(s)
			latencies[s] = append(latencies[s], time.Since(start))
		}
	}
	seconds := time.Since(began).Seconds()
	t.Logf("%s: %d calls", what, len(latencies[subjects[0]]))
	for _, s := range subjects {
		slices.Sort(latencies[s])
		line := fmt.Sprintf("  %-18s median %7.2f ms", s.name, 1000*latencies[s][len(latencies[s])/2].Seconds())
		if s.cluster != nil {
			from, to := before[s], s.costs()
			line += fmt.Sprintf("; per second: agents %5.1f ms, mysqld %5.1f ms, allocated %5.2f MB", 1000*(to.agents-from.agents).Seconds()/seconds,
				1000*(to.servers-from.servers).Seconds()/seconds, (to.allocated-from.allocated)/1e6/seconds)
		}
		t.Log(line)
	}
}
