package proxy

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// overhead is what the proxy adds to the usage of the same client on mysqld's Unix socket.
type overhead struct{ commands, received, sent int }

// statementIDMargin is the number of bytes by which a response may differ from its expected size. mysqld reports
// the statement's ID to the proxy in decimal. The expected sizes are those with three digits.
const statementIDMargin = 2

const updateFigures = "If that is intended, update test/e2e/proxy/costs_test.go and docs/internals/performance-design.md."

// confirmedConnection has the overhead of a new connection whose defaults the server confirms, by MySQL series. They
// differ in their variables.
var confirmedConnection = map[string]overhead{"9.7": {1, 2973, 513}, "8.4": {1, 2910, 513}}

// knownConnection is the overhead at the master's node, if the server has confirmed the defaults within the last second.
var knownConnection = overhead{1, 147, 191}

// fullAuthentication is the number of bytes that the first login of an account adds.
const fullAuthentication = 237

const (
	readRow   = "SELECT n FROM costs.t WHERE id = 1"
	changeRow = "UPDATE costs.t SET n = 1 - n WHERE id = 1"
)

// stepCosts has the overhead of work in an established session. Only the function that prepare returns is measured.
var stepCosts = []struct {
	name    string
	want    overhead
	prepare func(meteredSession) func()
}{
	{"text statement", overhead{0, 0, 21}, func(s meteredSession) func() {
		return func() { s.exec(readRow) }
	}},
	{"prepared execution", overhead{0, 0, 21}, func(s meteredSession) func() {
		return s.prepare("SELECT n FROM costs.t WHERE id = ?")
	}},
	{"autocommit write", overhead{0, 0, 20}, func(s meteredSession) func() {
		return func() { s.exec(changeRow) }
	}},
	{"COMMIT", overhead{0, 0, 35}, func(s meteredSession) func() {
		s.exec("BEGIN", changeRow)
		return func() { s.exec("COMMIT") }
	}},
	// The round trip is the SET that shortens the list of tracked variables, once in a session.
	{"20 transactions", overhead{1, 45, 2428}, func(s meteredSession) func() {
		return func() {
			for range 20 {
				s.exec("BEGIN", changeRow, "COMMIT")
			}
		}
	}},
}

// TestCostsOfClientWork counts what the master's mysqld receives and sends for a client: directly, through the
// master's port, and through a follower's. A figure that falls fails the test too, so that it cannot rise again unnoticed.
func TestCostsOfClientWork(t *testing.T) {
	testenv.OnlyFull(t)
	testenv.NeedsClientAddresses(t)
	fixture.Parallel(t)
	c := fixture.Start(t, drill.Options{Extra: fixture.LongLease})
	clients := newCostClients(t, c)

	t.Run("first login", func(t *testing.T) {
		for _, u := range clients.compare(t, shortConnection, expectedConnections(t, fullAuthentication)...) {
			// A slow master bypasses its cache, and then repeats the same query.
			if n := len(slices.Compact(slices.Clone(u.lookups))); n != 1 {
				t.Errorf("%d different lookups of the account, want 1. %s\nmysqld %v", n, updateFigures, u)
			}
		}
	})
	t.Run("review of a new password", clients.awaitReviews)
	t.Run("repeated login", func(t *testing.T) {
		clients.logInAll(t)
		clients.compare(t, shortConnection, expectedConnections(t, 0)...)
	})
	t.Run("known defaults", clients.awaitLoginWithKnownDefaults)
	t.Run("cached account", clients.awaitLoginsWithoutLookup)
	for _, step := range stepCosts {
		t.Run(step.name, func(t *testing.T) {
			clients.compare(t, func(t *testing.T, c meteredClient) usage { return c.measureStep(t, step.prepare) }, step.want)
		})
	}
	t.Run("login after SET GLOBAL", func(t *testing.T) { clients.checkLoginAfterSetGlobal(t, c) })
	t.Run("syncs of mysqld", func(t *testing.T) { checkCommitsDoNotSync(t, c) })
}

// expectedConnections returns the possible overheads of a new connection whose login sends further bytes.
func expectedConnections(t *testing.T, further int) []overhead {
	t.Helper()
	confirmed, ok := confirmedConnection[fixture.Engine.Version.Series()]
	if !ok {
		t.Fatalf("confirmedConnection has no figures for MySQL %s", fixture.Engine.Version.Series())
	}
	known := knownConnection
	known.received += further
	confirmed.received += further
	return []overhead{confirmed, known}
}

// shortConnection measures what a script without a connection pool does. If the client is slow, a timer enables
// session tracking before the first statement does, with the same commands.
func shortConnection(t *testing.T, c meteredClient) usage {
	t.Helper()
	return c.measureConnection(t, func(s meteredSession) { s.exec("SET NAMES utf8mb4", "SELECT 1") })
}

// costClients are clients that reach the master's mysqld in different ways. Their user names have the same length.
type costClients struct {
	direct  meteredClient
	proxied []meteredClient
}

// newCostClients creates accounts that have never logged in, and the table that they use.
func newCostClients(t *testing.T, c *drill.Cluster) costClients {
	t.Helper()
	ctx := fixture.Timeout(t, 2*time.Minute)
	fixture.NoError(t, c.Exec(ctx,
		"CREATE DATABASE costs", "CREATE TABLE costs.t (id INT PRIMARY KEY, n INT)", "INSERT INTO costs.t VALUES (1, 0)"))
	master := fixture.Master(t, c, ctx)
	m := startMeter(t, master)
	client := func(user, network, address string) meteredClient {
		fixture.NoError(t, c.Exec(ctx, "CREATE USER "+user+" IDENTIFIED BY '"+meteredPassword+"'", "GRANT ALL ON costs.* TO "+user))
		return meteredClient{m, user, network, address}
	}
	clients := costClients{
		direct:  client("via_socket", "unix", filepath.Join(fixture.MysqldDir(master), "mysqld.sock")),
		proxied: []meteredClient{client("via_master", "tcp", master.RW), client("via_second", "tcp", fixture.OtherNode(c, master).RW)},
	}
	// The first connection of each node reads the server's defaults, which later ones only confirm.
	earlier := client("earlier_user", "tcp", "")
	fixture.NoError(t, c.WaitHealthy(ctx))
	for _, p := range clients.proxied {
		earlier.address = p.address
		shortConnection(t, earlier)
	}
	return clients
}

// logInAll makes sure that no later login is the first of its account.
func (c costClients) logInAll(t *testing.T) {
	t.Helper()
	shortConnection(t, c.direct)
	for _, p := range c.proxied {
		shortConnection(t, p)
	}
}

// compare checks that each proxied client has one of the given overheads, and returns their usage.
func (c costClients) compare(t *testing.T, measure func(*testing.T, meteredClient) usage, want ...overhead) []usage {
	t.Helper()
	direct := measure(t, c.direct)
	t.Logf("directly: %d commands, %d bytes received, %d sent", len(direct.commands), direct.received, direct.sent)
	var all []usage
	for _, p := range c.proxied {
		u := measure(t, p)
		all = append(all, u)
		if err := checkOverhead(u, direct, want...); err != nil {
			t.Errorf("%s: %v", p.user, err)
		}
	}
	return all
}

func checkOverhead(u, direct usage, want ...overhead) error {
	got := overhead{len(u.commands) - len(direct.commands), u.received - direct.received, u.sent - direct.sent}
	margin := statementIDMargin * len(u.commands)
	matches := func(want overhead) bool {
		return got.commands == want.commands && got.received == want.received && max(got.sent-want.sent, want.sent-got.sent) <= margin
	}
	if slices.ContainsFunc(want, matches) {
		return nil
	}
	return fmt.Errorf("the proxy adds %+v, want one of %+v with a margin of %d bytes sent. %s\nThrough the proxy, mysqld %v\nDirectly, it %v",
		got, want, margin, updateFigures, u, direct)
}

// awaitReviews checks that the passwords of the first logins are reviewed, and that the meter does not count those queries
// as lookups of a login.
func (c costClients) awaitReviews(t *testing.T) {
	for _, p := range c.proxied {
		testenv.Eventually(t, "a review of the password of "+p.user, func() bool {
			return len(p.meter.logged(t, p.user).reviews) > 0
		})
	}
}

// awaitLoginWithKnownDefaults has to wait, because a slow machine can take more than a second from one login to the next.
func (c costClients) awaitLoginWithKnownDefaults(t *testing.T) {
	direct := shortConnection(t, c.direct)
	testenv.EventuallyNil(t, "a login with known defaults", func() error {
		return checkOverhead(shortConnection(t, c.proxied[0]), direct, knownConnection)
	})
}

// checkLoginAfterSetGlobal checks that the master's node does not rely on defaults that may have changed.
func (c costClients) checkLoginAfterSetGlobal(t *testing.T, cluster *drill.Cluster) {
	atMaster := c.proxied[0]
	before := atMaster.meter.logged(t, atMaster.user)
	atMaster.visit(t)
	fixture.NoError(t, cluster.Exec(t.Context(), "SET GLOBAL div_precision_increment = 7"))
	atMaster.visit(t)
	u := atMaster.meter.logged(t, atMaster.user).since(before)
	if !slices.ContainsFunc(u.commands, func(text string) bool { return strings.Contains(text, "@@init_connect") }) {
		t.Errorf("the proxy has not read the defaults again: mysqld %v", u)
	}
}

// awaitLoginsWithoutLookup checks that the master caches accounts, and that a known password needs no further review. It has
// to wait for that, because the master bypasses the cache whenever the log or mysqld responds slowly.
func (c costClients) awaitLoginsWithoutLookup(t *testing.T) {
	for _, p := range c.proxied {
		testenv.EventuallyNil(t, "a login of "+p.user+" without a lookup", func() error {
			if u := shortConnection(t, p); len(u.lookups) > 0 || len(u.reviews) > 0 {
				return fmt.Errorf("mysqld %v", u)
			}
			return nil
		})
	}
}

// checkCommitsDoNotSync checks the settings with which mysqld syncs neither its binary log nor its redo log for a
// commit. Its counter of syncs cannot show that, because it includes those of a timer.
func checkCommitsDoNotSync(t *testing.T, c *drill.Cluster) {
	const query = "SELECT CONCAT('sync_binlog=', @@sync_binlog, ' innodb_flush_log_at_trx_commit=', @@innodb_flush_log_at_trx_commit)"
	for _, n := range c.Nodes {
		if err := fixture.CheckValue(c, n, query, "sync_binlog=0 innodb_flush_log_at_trx_commit=2"); err != nil {
			t.Errorf("%v. %s", err, updateFigures)
		}
	}
}
