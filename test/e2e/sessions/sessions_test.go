package sessions

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/sessiondiff"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// sessionFaultCycle lists the faults to inject. The test runs generated sessions in batches, and
// each batch gets the next item in the list. A default run uses only the first four items.
const sessionFaultCycle = "switchover,kill-committed,switchover+switchover,mysqld-unread," +
	"switchover,kill,switchover,mysqld-committed,switchover,switchover+kill-unread,switchover,mysqld+switchover"

// sessionRegressions lists, for each fault, the seeds of generated sessions that have found bugs
// under that fault. These sessions are added to every batch whose first injected fault is that
// fault.
var sessionRegressions = map[string][]uint64{
	"switchover": {108675, 112054, 146521, 154881, 166037, 172003, 174553, 178522, 183942, 184305, 198224, 4591459,
		4591687, 4593075, 1144893904, 1946651783, 2000002186, 3000206663, 3002101074, 3006201708, 4001406533,
		2199557650759, 2199557652812, 2199557652822, 2199557654404, 2199840427433, 2199840429984, 2199732629987},
	"mysqld":           {171012},
	"mysqld-unread":    {103904, 103960, 139164, 2199023256132},
	"mysqld-committed": {2199801157223},
}

// splitRegressions is like sessionRegressions, for the splitting port.
var splitRegressions = map[string][]uint64{
	"switchover":     {1<<40 + 4, 1<<40 + 170, 13204, 13806, 20722, 100907, 104605, 242263, 246419},
	"kill-committed": {862, 988, 237209, 2201043431050, 2199732631475},
	"kill":           {2201043435642},
	"mysqld-unread":  {239448},
}

// sessionLimits is a configuration template with generous time limits. It prevents timeouts and
// unplanned failovers when a thousand sessions log in at once on a busy machine. Its format
// arguments are the values of consensus.lease and switchover.drain.
const sessionLimits = `[consensus]
lease = %q
[health]
stall_limit = "30s"
[proxy]
connect_timeout = "90s"
[switchover]
limit = "80s"
drain = %q
`

var (
	sessionCount  = flag.Int("sessions", fixture.Size(600, 1200), "number of sessions in TestSessionsMatchStockServer")
	splitCount    = flag.Int("split-sessions", fixture.Size(300, 600), "number of sessions on the splitting port")
	readOnlyCount = flag.Int("read-only-sessions", fixture.Size(150, 600), "number of sessions on the read-only port")
	sessionBatch  = flag.Int("sessions-batch", fixture.Size(150, 300), "concurrent sessions per fault")
	sessionSeed   = flag.Uint64("sessions-seed", 0, "seed of the first session; the others follow consecutively")
	sessionOnly   = flag.Uint64("sessions-only", 0, "run only 32 copies of the session with this seed")
	sessionFaults = flag.String("sessions-faults", sessionFaultCycle, "faults of successive batches; + joins two faults, and none is a batch without one")
	sessionSkip   = flag.String("sessions-skip", "", "omit the statements, functions, triggers, capabilities and COM_ commands that match this `regexp`")
	sessionShow   = flag.Int("sessions-show", 10, "maximum number of failures to print")
	sessionShrink = flag.Bool("sessions-shrink", true, "shrink the failures that are printed")
	sessionOracle = flag.String("sessions-oracle", "", "series of the stock server, such as 8.4; its intended changes then appear as differences")
	sessionDrain  = flag.Duration("sessions-drain", 4*time.Second, "switchover.drain of the cluster")
)

// TestSessionsMatchStockServer compares a cluster with a stock MySQL server. It covers application
// sessions on all three client ports.
func TestSessionsMatchStockServer(t *testing.T) {
	c, stock := startWithStockServer(t)
	tester, skip := sessionTester(t, c, stock)
	t.Run("applications", func(t *testing.T) {
		generate := func(seed uint64) sessiondiff.Session { return sessiondiff.Generate(seed, skip) }
		compareSessions(t, tester, sessionPlans(t, c, *sessionFaults), *sessionCount, sessionRegressions, generate)
	})
	t.Run("splitting_port", func(t *testing.T) {
		tester.Target = sessionTarget(t, c, func(n *drill.Node) string { return n.Split })
		generate := func(seed uint64) sessiondiff.Session { return sessiondiff.GenerateReader(seed, skip) }
		requireFollowerReads(t, c, tester, generate)
		compareSessions(t, tester, sessionPlans(t, c, *sessionFaults), *splitCount, splitRegressions, generate)
	})
	t.Run("read_only_port", func(t *testing.T) { // without faults, because these sessions do not migrate
		tester.Target = readOnlyTarget(t, c)
		generate := func(seed uint64) sessiondiff.Session { return sessiondiff.GenerateReadOnly(seed, skip) }
		compareSessions(t, tester, sessionPlans(t, c, "none"), *readOnlyCount, nil, generate)
	})
}

// TestSplittingRulesAndAccounts covers what involves several sessions: the rules of the splitting port, a
// drain, and account statements, which it compares with a stock server.
func TestSplittingRulesAndAccounts(t *testing.T) {
	testenv.OnlyFull(t)
	c, stock := startWithStockServer(t)
	t.Run("splitting_rules", func(t *testing.T) { checkSplittingRules(t, c) })
	t.Run("second_connection", func(t *testing.T) { checkSecondConnection(t, c) })
	t.Run("accounts_at_localhost", func(t *testing.T) { checkLocalhostAccount(t, c) })
	t.Run("failed_logins", func(t *testing.T) { compareLockouts(t, c, stock) })
	t.Run("cached_passwords", func(t *testing.T) { checkCachedPasswords(t, c) })
	t.Run("accounts", func(t *testing.T) { compareAccounts(t, c, stock) })
}

func startWithStockServer(t *testing.T) (*drill.Cluster, *mysqltest.Server) {
	c := fixture.Start(t, drill.Options{Split: true, Extra: fmt.Sprintf(sessionLimits, fixture.Size("2s", "5s"), *sessionDrain)})
	oracle := fixture.Engine
	if *sessionOracle != "" {
		oracle = mysqltest.Series(t, *sessionOracle)
	}
	args := append(slices.Clone(sessiondiff.OracleArgs), "--performance-schema=ON") // for sessiondiff.CountExecutions
	stock := mysqltest.Start(quietOracle{t}, mysqltest.Options{Template: mysqltest.Template{Engine: oracle}, Args: args, TCP: true})
	return c, stock
}

// sessionTester creates the schemas and accounts that the sessions need, on both the cluster and
// the stock server. It also returns the compiled pattern of the flag -sessions-skip.
func sessionTester(t *testing.T, c *drill.Cluster, stock *mysqltest.Server) (*sessiondiff.Tester, *regexp.Regexp) {
	if *fixture.EngineSeries != "" || *sessionOracle != "" {
		// Skip COM_CHANGE_USER. After that command, stock MySQL 8.4.2 keeps the previous account's
		// roles, so its results cannot serve as the reference.
		*sessionSkip = cmp.Or(*sessionSkip, "CHANGE_USER")
		t.Logf("the sessions omit %s", *sessionSkip)
	}
	skip, err := regexp.Compile(cmp.Or(*sessionSkip, "^$"))
	if err != nil || *sessionBatch < 1 || *sessionCount < 1 || *splitCount < 1 || *readOnlyCount < 1 {
		t.Fatalf("-sessions, -split-sessions, -read-only-sessions and -sessions-batch must be positive, and -sessions-skip valid (%v)", err)
	}
	tester := &sessiondiff.Tester{
		Target: sessionTarget(t, c, readWritePort),
		Oracle: sessiondiff.Oracle{DB: stock.DB, Endpoint: sessiondiff.Endpoint{Network: "unix", Address: stock.Socket}},
	}
	if err := tester.Setup(t.Context(), skip); err != nil {
		t.Fatal(err)
	}
	return tester, skip
}

// compareSessions runs client sessions across switchovers and kills. Each client must see either
// the result that a stock server returns, or an error that correctly describes the outcome.
func compareSessions(t *testing.T, tester *sessiondiff.Tester, plans [][]sessiondiff.Fault, count int, regressions map[string][]uint64,
	generate func(seed uint64) sessiondiff.Session,
) {
	var report sessiondiff.Report
	var checking sync.WaitGroup // a batch is checked while the next one waits for its faults
	for i, seeds := range slices.Collect(slices.Chunk(sessionSeeds(t, count), *sessionBatch)) {
		plan := plans[i%len(plans)]
		if len(plan) > 0 && *sessionOnly == 0 {
			seeds = slices.Concat(seeds, regressions[plan[0].Name])
		}
		var sessions []sessiondiff.Session
		for _, seed := range seeds {
			sessions = append(sessions, generate(seed))
		}
		began := time.Now()
		results, err := tester.Record(fixture.Timeout(t, 8*time.Minute), sessions, plan)
		if err != nil {
			t.Error(err)
			break
		}
		t.Logf("a batch of %d sessions took %.1f s", len(sessions), time.Since(began).Seconds())
		checking.Wait()
		checking.Go(func() { checkSessions(t, tester, results, &report) })
	}
	checking.Wait()
	reportSessions(t, tester, &report)
}

// checkSessions compares a batch with the stock server, and adds it to the report.
func checkSessions(t *testing.T, tester *sessiondiff.Tester, results []*sessiondiff.Result, report *sessiondiff.Report) {
	if err := tester.Check(fixture.Timeout(t, 8*time.Minute), results); err != nil {
		t.Error(err)
		return
	}
	for _, f := range report.Add(results) {
		t.Log(f.Summary())
	}
	t.Logf("%d sessions, %d differences", report.Sessions, report.Differences)
}

func sessionSeeds(t *testing.T, count int) []uint64 {
	if *sessionOnly != 0 {
		return slices.Repeat([]uint64{*sessionOnly}, 32)
	}
	seeds := []uint64{*sessionSeed}
	if *sessionSeed == 0 {
		seeds[0] = testenv.Seed(t, 1)
	}
	seeds[0] |= sessiondiff.Extended
	for len(seeds) < count {
		seeds = append(seeds, seeds[0]+uint64(len(seeds)))
	}
	return seeds
}

func reportSessions(t *testing.T, tester *sessiondiff.Tester, report *sessiondiff.Report) {
	failures := report.Failures(*sessionShow)
	if *sessionShrink && !t.Failed() {
		if err := tester.Shrink(fixture.Timeout(t, 10*time.Minute), failures); err != nil {
			t.Error(err)
		}
	}
	for _, f := range failures {
		t.Log(f.Describe())
	}
	t.Log(report)
	if *sessionOnly == 0 { // the limits do not apply to copies of one session
		report.Exceptions.Report(t)
	}
	if report.Differences > 0 {
		t.Errorf("%d sessions differ from the stock server", report.Differences)
	}
}

func readWritePort(n *drill.Node) string { return n.RW }

func sessionTarget(t *testing.T, c *drill.Cluster, port func(*drill.Node) string) sessiondiff.Target {
	db, err := c.Open(c.Nodes[0].RW, "")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { db.Close() })
	db.SetMaxIdleConns(0) // keep no idle connections, which a fault could break
	endpoints := func(ctx context.Context) (all []sessiondiff.Endpoint, err error) {
		nodes, err := masterFirst(ctx, c)
		for _, n := range nodes {
			all = append(all, sessiondiff.Endpoint{Network: "tcp", Address: port(n)})
		}
		return all, err
	}
	return sessiondiff.Target{DB: db, Endpoints: endpoints}
}

// readOnlyTarget returns the read-only ports as a target.
func readOnlyTarget(t *testing.T, c *drill.Cluster) sessiondiff.Target {
	return sessionTarget(t, c, func(n *drill.Node) string { return n.RO })
}

// quietOracle is the testing.TB for the stock MySQL server that provides the expected results. Its
// Failed method always returns false, so that a failed test does not print the stock server's error
// log.
type quietOracle struct{ testing.TB }

func (quietOracle) Failed() bool { return false }

// masterFirst waits until the cluster is healthy and returns its nodes, beginning with the master.
func masterFirst(ctx context.Context, c *drill.Cluster) (drill.Nodes, error) {
	if err := c.WaitHealthy(ctx); err != nil {
		return nil, err
	}
	master, err := c.Master(ctx)
	if err != nil {
		return nil, err
	}
	i := slices.Index(c.Nodes, master)
	return slices.Concat(c.Nodes[i:], c.Nodes[:i]), nil
}

func sessionPlans(t *testing.T, c *drill.Cluster, cycle string) (plans [][]sessiondiff.Fault) {
	known := regexp.MustCompile(`^(switchover|(kill|mysqld)(-unread|-committed)?)$`)
	for names := range strings.SplitSeq(cycle, ",") {
		var plan []sessiondiff.Fault
		for name := range strings.SplitSeq(names, "+") {
			if known.MatchString(name) {
				plan = append(plan, sessionFault(c, name))
			} else if name != "none" {
				t.Fatalf("fault %q does not match %v", name, known)
			}
		}
		plans = append(plans, plan)
	}
	return plans
}

func sessionFault(c *drill.Cluster, name string) sessiondiff.Fault {
	planned := name == "switchover"
	return sessiondiff.Fault{Name: name, Planned: planned, Inject: func(ctx context.Context, release func(time.Duration)) error {
		nodes, err := masterFirst(ctx, c)
		if err != nil {
			return err
		}
		if planned {
			return switchOverDuringCommands(ctx, c, nodes, release)
		}
		if err := errors.Join(killDuringCommands(nodes, name, release), c.Heal()); err != nil {
			return err
		}
		return c.WaitHealthy(ctx)
	}}
}

// killDuringCommands kills the master while client commands are in flight. The argument name
// selects the fault: "kill" kills both the agent and mysqld, and "mysqld" kills only mysqld. With
// the suffix "-unread", mysqld has not read the commands yet. With the suffix "-committed", the
// master has sent the commands' transactions to the followers, which have not acknowledged them
// yet. The function uses delays to make these cases likely, but no assertion depends on the timing.
func killDuringCommands(nodes drill.Nodes, name string, release func(time.Duration)) (err error) {
	master := nodes[0]
	victim, moment, _ := strings.Cut(name, "-")
	if moment == "" {
		release(150 * time.Millisecond)
	} else {
		err = master.PauseServer()
		release(0)
	}
	time.Sleep(150 * time.Millisecond)
	if moment == "committed" {
		err = errors.Join(err, nodes[1].Pause(), nodes[2].Pause(), master.ResumeServer())
		time.Sleep(450 * time.Millisecond)
	}
	if victim == "mysqld" {
		return errors.Join(err, master.KillServer())
	}
	return errors.Join(err, master.KillAll())
}
