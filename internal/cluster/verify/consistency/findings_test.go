package consistency

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/events"
	"github.com/phxsql/phxsql/paxos"
)

// checkerWith returns an Checker that has no server or peers, and stores its findings in the given
// file.
func checkerWith(path string) *Checker {
	a := &Checker{altered: newAlteredTables(), o: Options{
		Self: 1, State: func() State { return State{} }, Record: func(events.Event) {}, Enforce: func(context.Context) error { return nil },
		Logger: slog.New(slog.DiscardHandler),
	}}
	a.Eligibility.a = a
	a.Eligibility.findings.load(path)
	return a
}

// A recorded difference survives a restart. It is cleared only after the table has been compared
// again without any difference.
func TestDataDifferencePersistsUntilRecheckPasses(t *testing.T) {
	path := filepath.Join(t.TempDir(), "differences.json")
	found := finding{Table: Table{"s", "T"}, Reason: "rows"}
	if err := checkerWith(path).Eligibility.withdraw(t.Context(), found); err != nil {
		t.Fatal(err)
	}
	a := checkerWith(path)
	recheck := func(during func()) string {
		f := a.Eligibility.findings.where(differs)[0]
		during()
		a.Eligibility.rechecked(f)
		return a.Eligibility.Differences(false)
	}
	if got := recheck(func() { a.Eligibility.findings.add(found) }); !strings.Contains(got, "s.T") {
		t.Errorf("after a repair during the recheck: %q", got)
	}
	if got := recheck(func() {
		a.Eligibility.findings.renamed([]alteration{{table: Table{"s", "u"}, from: Table{"s", "t"}}})
	}); !strings.Contains(got, "all tables") {
		t.Errorf("after a rename: %q", got)
	}
	recheck(func() {})
	a.Eligibility.saveFindings()
	if checkerWith(path).Eligibility.Differences(false) != "" {
		t.Errorf("after clean rechecks: %q", a.Eligibility.Differences(false))
	}
	if err := os.WriteFile(path, []byte("[{"), 0o600); err != nil || checkerWith(path).Eligibility.Differences(false) == "" {
		t.Errorf("a damaged file counts as no difference: %v", err)
	}
}

// If the followers match each other but differ from the master, the difference is only reported.
// The followers are repaired only if DDL explains the difference, or if an operator accepts the
// master's rows as correct.
func TestRepairIsWithheldIfFollowersOutvoteMaster(t *testing.T) {
	items := Table{"s", "items"}
	chunks := []Chunk{{Table: items}}
	both := []Difference{{Wrong: []paxos.NodeID{2, 3}, Outvoted: true}}
	one := []Difference{{Wrong: []paxos.NodeID{2}}}
	ddl := func(p *checkRun) { p.a.altered.put(&alteredTable{name: items, ddl: true, risk: riskValues}) }
	for name, c := range map[string]struct {
		prepare       func(*checkRun)
		first, second []Difference
		repaired      bool
	}{
		"one follower":             {func(*checkRun) {}, one, one, true},
		"two followers":            {func(*checkRun) {}, both, both, false},
		"one misses a round":       {func(*checkRun) {}, both, one, false},
		"DDL":                      {ddl, both, both, true},
		"a pending repair":         {func(p *checkRun) { p.a.altered.retry([]Table{items}, time.Now()) }, both, both, false},
		"DDL under another master": {func(p *checkRun) { p.explainedTables = []Table{items} }, both, both, true},
		"accepted":                 {func(p *checkRun) { p.accept = []string{"s.items"} }, both, both, true},
		"another table accepted":   {func(p *checkRun) { p.accept = []string{"s.other"} }, both, both, false},
		"DDL after a dispute":      {func(p *checkRun) { p.dispute(chunks[0], &both[0]); ddl(p) }, one, one, false},
	} {
		p := &checkRun{a: checkerWith("")}
		c.prepare(p)
		left, err := p.undisputed(chunks, c.first, c.second)
		_, reported := p.a.Eligibility.Problem()
		if err != nil || (len(left) > 0) != c.repaired || reported == c.repaired {
			t.Errorf("%s: to repair %v, reported %v, %v", name, left, reported, err)
		}
		if p.a.Eligibility.Differences(false) != "" || (p.a.Eligibility.Differences(true) == "") != c.repaired {
			t.Errorf("%s: an outvoted master must differ once another member is the master, and only then", name)
		}
	}
}
