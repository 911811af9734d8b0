package migration

import (
	"context"
	"database/sql"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/exception"
	"github.com/phxsql/phxsql/internal/harness/inventory"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/lab/drill/statements"
	"github.com/phxsql/phxsql/internal/migration/importer"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

var (
	migrationRuns = flag.Int("migration-runs", 0, "number of generated migrations; see 'make migration-drill'")
	migrationSeed = flag.Uint64("migration-seed", 1, "seed of the first generated migration")
	migrationOmit = flag.String("migration-omit", "", "omit the generated statements that match this regular expression, to narrow down a failure")
)

// migrationSeeds are the seeds of the default suite.
var migrationSeeds = []uint64{1}

// TestGeneratedMigrations migrates real servers under generated load, including the cut-over and
// the failback, and kills processes in every phase. docs/internals/migration-testing.md describes a
// run.
func TestGeneratedMigrations(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel() // only the subtests start clusters
	seeds := migrationSeeds
	if testenv.Long() {
		first := testenv.Seed(t, 1)
		seeds = []uint64{first, first + 1, first + 2, first + 3}
	}
	if *migrationRuns > 0 {
		seeds = nil
		for i := range uint64(*migrationRuns) {
			seeds = append(seeds, *migrationSeed+i)
		}
	}
	var exceptions exception.Tally
	t.Cleanup(func() { exceptions.Report(t) })
	for _, seed := range seeds {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			fixture.Parallel(t)
			plan, began := planMigration(seed), time.Now()
			m := new(migration)
			t.Cleanup(func() {
				verdict := map[bool]string{false: "passed", true: "FAILED"}[t.Failed()]
				if *migrationRuns > 0 && !t.Skipped() { // a long series of runs prints each result immediately
					fmt.Printf("migration %d %s in %v: %v refused=%t remedies=%v\n", seed, verdict, time.Since(began).Round(time.Second), plan,
						m.refusal != nil, m.remedies)
				}
				if t.Failed() {
					t.Logf("%v; repeat with: make drill NAME=migration SEED=%d RUNS=1", plan, seed)
				}
			})
			m = newMigration(t, plan)
			m.load.exceptions = &exceptions
			m.run()
			m.exceptions.AddIf(m.inventoryOptions().Legacy, exception.UnsignedJSON)
			exceptions.Count(exception.Migration, m.exceptions...)
		})
	}
}

// victim is a process to kill.
type victim string

const (
	noVictim      victim = "nothing"
	victimCommand victim = "command" // phxsql import, or phxsql import finish
	victimAgent   victim = "agent"   // the leader's agent; its mysqld dies with it
	victimServer  victim = "mysqld"  // the leader's mysqld
	victimSource  victim = "source"
)

const clusterSource = "cluster"

// migrationPlan holds the parameters of a test run that are derived from its seed. It does not
// include the generated statements.
type migrationPlan struct {
	seed    uint64
	source  string // a series of MySQL, or clusterSource
	gtids   bool
	target  string // a series of MySQL; empty for the default engine
	members int

	inCopy, inReplication, inCutOver victim

	options      []string // the source server's options
	adoptOptions bool     // the operator runs the command that gives the cluster the source's options
	action       action
}

func planMigration(seed uint64) migrationPlan {
	r := rand.New(rand.NewPCG(seed, 0))
	draw := func(victims ...victim) victim { return victims[r.IntN(len(victims))] }
	p := migrationPlan{
		seed: seed, source: []string{"5.7", "8.0", "8.4", clusterSource}[seed%4], gtids: r.IntN(2) == 0, members: 1,
		inCopy:        draw(noVictim, victimCommand, victimAgent, victimServer, victimSource),
		inReplication: draw(victimAgent, victimServer, victimSource),
		inCutOver:     draw(noVictim, victimCommand, victimAgent, victimServer, victimSource),
	}
	if r.IntN(6) == 0 {
		p.members = 3
	}
	if p.source == clusterSource {
		p.gtids = true
	} else if r.IntN(3) == 0 {
		p.target = "8.4"
	}
	p.action = noAction
	if p.source != clusterSource {
		p.options = drawOptions(r)
		p.adoptOptions = r.IntN(2) == 0
		p.action = drawAction(r)
	}
	return p
}

func (p migrationPlan) String() string {
	target := p.target
	if target == "" {
		target = "default"
	}
	return fmt.Sprintf("source=%s gtids=%t engine=%s members=%d kills=%s,%s,%s action=%s adopt=%t options=%v",
		p.source, p.gtids, target, p.members, p.inCopy, p.inReplication, p.inCutOver, p.action, p.adoptOptions, p.options)
}

// migration holds the state of one run of TestGeneratedMigrations.
type migration struct {
	migrationPlan
	t      *testing.T
	ctx    context.Context // bounds the run
	random *rand.Rand

	from   *migrationSource
	to     *drill.Cluster
	admin  *sql.DB // the cluster's read-write port
	load   *sourceLoad
	ledger *writeLedger

	checked  bool           // 'import --check' has run at least once
	accepted []string       // names for --accept that a failed copy has recommended
	remedies []string       // the findings and refusals for which the test has applied the recommended remedy
	refusal  *regexp.Regexp // how the cut-over must be refused; nil if it must succeed

	exceptions exception.Set
}

func newMigration(t *testing.T, plan migrationPlan) *migration {
	m := &migration{migrationPlan: plan, t: t, ctx: fixture.Timeout(t, 10*time.Minute), random: rand.New(rand.NewPCG(plan.seed, 1))}
	m.from = startMigrationSource(t, plan)
	m.to = startMigrationTarget(t, plan.target, plan.members)
	m.admin = fixture.OpenAs(t, m.to.Nodes[0].RW, m.to.User, m.to.Password)
	m.load = newSourceLoad(t, m.from, plan.seed)
	m.ledger = newWriteLedger(t, m.from)
	return m
}

// The number of generated sessions in each phase.
const (
	sessionsBefore      = 8
	sessionsInCopy      = 3
	sessionsReplicating = 6 // number of sessions before the kill; the same number runs after the kill
)

func (m *migration) run() {
	m.load.tables(3)
	m.load.sessions(sessionsBefore)
	m.load.idle()
	m.ledger.write(m.from.addr)
	m.check()

	m.load.exclude(unsafeInCopy)
	m.load.sessions(sessionsInCopy)
	m.copy()
	m.requireRefusedImport("already replicating")
	m.load.idle()

	m.load.exclude(nil)
	m.ledger.write(m.to.Nodes[0].RW) // applications move to the cluster's port
	m.load.sessions(sessionsReplicating)
	m.load.tables(2)
	m.kill(m.inReplication)
	m.load.idle()
	m.load.sessions(sessionsReplicating)
	m.load.idle()

	m.load.exclude(changesAccountsOrEvents)
	if refusalOf[m.action] == nil {
		m.act()
	}
	events := m.take(m.from.db, inventory.Events)
	logins := m.take(m.from.db, inventory.Logins(m.from.addr, statements.Passwords))
	m.catchUp()
	m.resetPasswords()
	if refusalOf[m.action] != nil {
		m.act()
	}
	m.load.sessions(2)
	if !m.cutOver() {
		return
	}
	m.load.idle()

	written := m.ledger.awaitWrite(m.to.Nodes[0].RW)
	m.mustRun(m.to.Run(m.ctx, "import", "finish"))
	m.requireRefusedImport(importer.ClusterInUse) // the ledger's clients now live in the cluster
	m.requireEventsTakenOver(events)
	m.requireEqual("the logins after the cut-over", logins, m.admin, inventory.Logins(m.to.Nodes[0].RW, statements.Passwords))
	m.requireSameData("after the cut-over", written)
	m.ledger.verify(m.admin, events["event scheduler"] == "ON", 1)

	m.failBack(events)
}

// requireRefusedImport runs the import a second time.
func (m *migration) requireRefusedImport(reason string) {
	m.t.Helper()
	if out, err := m.to.Run(m.ctx, m.importArgs()...); err == nil || !strings.Contains(lastError(err), reason) {
		m.t.Fatalf("the second import returned %v, want %s\n%s", err, reason, out)
	}
}

func (m *migration) inventoryOptions(skipRows ...string) inventory.Options {
	return inventory.Options{Legacy: m.source == "5.7", AccountPrefix: statements.Accounts, SkipRows: skipRows,
		ASCIILogins: slices.Contains(m.options, forcedCharset)}
}

func (m *migration) take(db *sql.DB, parts ...inventory.Part) inventory.Inventory {
	m.t.Helper()
	facts, err := inventory.Take(m.ctx, db, m.inventoryOptions(), parts...)
	if err != nil {
		m.t.Fatal(err)
	}
	return facts
}

func (m *migration) requireEqual(what string, want inventory.Inventory, db *sql.DB, parts ...inventory.Part) {
	m.t.Helper()
	if err := differences(want, m.take(db, parts...)); err != nil {
		m.t.Errorf("%s: %v", what, err)
	}
}

// requireEventsTakenOver compares the cluster's scheduled events with those of the source. A new
// master enables them in the background, once the second of the source's last commit has passed.
func (m *migration) requireEventsTakenOver(want inventory.Inventory) {
	m.t.Helper()
	testenv.EventuallyNil(m.t, "the events after the cut-over", func() error { return differences(want, m.take(m.admin, inventory.Events)) })
}

// requireSameData compares rows, definitions and accounts of the source server and every member.
// The parameter written is the ID of a recent write by the test's application (see writeLedger).
// Each member must have applied that write before it is compared.
func (m *migration) requireSameData(when string, written int64) {
	m.t.Helper()
	// Do not compare the rows of these tables, because clients and scheduled events are still
	// writing to them.
	skipRows := []string{ledgerTable, ticksTable, statements.Schema + ".happened"}
	if m.inCutOver == victimSource {
		skipRows = append(skipRows, statements.MemoryTable) // the source server may have lost this table's rows after the cut-over
	}
	take := func(db *sql.DB) inventory.Inventory {
		facts, err := inventory.Take(m.ctx, db, m.inventoryOptions(skipRows...), inventory.Definitions, inventory.Rows, inventory.Accounts)
		if err != nil {
			m.t.Fatalf("%s: %v", when, err)
		}
		return facts
	}
	want := take(m.from.own)
	for _, n := range m.to.Nodes {
		db := fixture.OpenAs(m.t, n.RO, m.to.User, m.to.Password)
		testenv.EventuallyNil(m.t, "the member to catch up", m.ledger.has(db, written))
		if err := differences(want, take(db)); err != nil {
			m.t.Fatalf("member %d %s: %v", n.ID, when, err)
		}
	}
	m.t.Logf("%s, %d facts are equal", when, len(want))
}

func differences(want, got inventory.Inventory) error {
	found := inventory.Diff(want, got)
	if found == nil {
		return nil
	}
	return errors.New(strconv.Itoa(len(found)) + " differences:\n" + strings.Join(found[:min(len(found), 12)], "\n"))
}
