package continuity

import (
	"flag"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/replaydiff"
	"github.com/phxsql/phxsql/internal/harness/sim/mutants"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

var mutantFaults = flag.Int("continuity-mutant-faults", 0, "number of faults for each mutant of TestCheckersDetectMutants")

const moduleRoot = "../../.."

const (
	stateFolder   = "internal/proxy/state/"
	lifecycleFile = "internal/proxy/lifecycle/lifecycle.go"
)

var noComparison = mutants.Mutant{Name: "comparison", File: stateFolder + "replay.go",
	Old: "if err := p.compare(&r.transcript.digest); err != nil {\n\t\treturn err\n\t}"}

// Each mutant removes one safeguard. Its checker must report a violation that begins with the given text.
var safeguards = []struct {
	mutants.Mutant
	checker           checker
	faults, violation string
}{
	{noComparison, byWorkloads, "kill-mysqld", wrongValue},
	{noComparison, bySchedules, "kill-mysqld", "wrong"},
	{mutants.Mutant{Name: "row-locks", File: "internal/proxy/revocation.go",
		Old: "return s.stages.holding.named || mayBeInTransaction(&s.conversation)", New: "return s.stages.holding.named"},
		bySchedules, "switchover", "wrong"},
	{mutants.Mutant{Name: "inputs", File: stateFolder + "replay_inputs.go",
		Old: "i := changes.FirstChanged(all.reads); i >= 0", New: "i := 0; false"}, bySchedules, "kill-mysqld", "wrong"},
	{mutants.Mutant{Name: "defaults", File: stateFolder + "defaults.go", Old: "list = append(list, variable{name, d.values[name]})"},
		bySchedules, "kill-mysqld", "wrong"},
	{mutants.Mutant{Name: "snapshot", File: stateFolder + "replay_ids.go", Old: "mode.NoBackslashEscapes = false",
		New: `_, _ = query("SHOW COLUMNS FROM " + table.Name)`}, bySchedules, "kill-mysqld", "wrong"},
	{mutants.Mutant{Name: "later-snapshot", File: stateFolder + "replay_snapshot.go", Old: "r.session.tx.moved = &movedSnapshot{showsIn, r.isolation}"},
		bySchedules, "kill-mysqld", "wrong"},
	{mutants.Mutant{Name: "time", File: stateFolder + "replay_time.go", Old: "times[i] = sent[i]", New: "times[i] = sent[i].Add(-5 * time.Millisecond)"},
		bySchedules, "kill-mysqld", "wrong time"},
	{mutants.Mutant{Name: "unique-id", File: stateFolder + "replay_ids.go",
		Old: "p.forced = column.Unique", New: "p.forced = true"},
		bySchedules, "kill-mysqld", "duplicate ID"},
	{mutants.Mutant{Name: "phase", File: "internal/proxy/recovery.go", Old: "s.port.proxy.AwaitRecovery(canceled)"}, byWorkloads, "kill-mysqld", twoHolders},
	{mutants.Mutant{Name: "revocation", File: "internal/cluster/clients/claims/claims.go", Old: "c.revoked[id] = at"},
		byWorkloads, "cut-client-node", twoHolders},

	// What libraries send unasked is replayed from another state, or not at all.
	{mutants.Mutant{Name: "earlier-settings", File: stateFolder + "replay_session.go", Old: "s.assume(r.start)"}, bySchedules, "kill-mysqld", "wrong"},
	{mutants.Mutant{Name: "earlier-variable", File: stateFolder + "replay_session.go", Old: "s.user.put(v.name, v.value)"},
		bySchedules, "kill-mysqld", "wrong"},
	{mutants.Mutant{Name: "copied-setting", File: stateFolder + "uservariables.go", Old: `return "CAST(" + value + " AS UNSIGNED)"`, New: `return "0"`},
		bySchedules, "kill-mysqld", "wrong"},
	{mutants.Mutant{Name: "long-data", File: stateFolder + "transcript.go", Old: "t.longData = c.prepared.longData",
		New: "t.longData = c.prepared.longData[:min(1, len(c.prepared.longData))]"}, bySchedules, "kill-mysqld", "wrong"},
	{mutants.Mutant{Name: "option", File: stateFolder + "observe.go", Old: "s.multi = c.payload[1] == 0"}, bySchedules, "kill-mysqld", ""},
	{mutants.Mutant{Name: "describe", File: stateFolder + "transcript.go", Old: "return classifyStatement(&c.Analysis.Statements[0], c.Analysis.Names[0])",
		New: `if c.Analysis.Names[0] == statement.NameOf("describe") { return classIgnored }
			return classifyStatement(&c.Analysis.Statements[0], c.Analysis.Names[0])`}, bySchedules, "kill-mysqld", ""},
	{mutants.Mutant{Name: "temporary-table", File: stateFolder + "replay_temporary.go",
		Old: "return t.start != nil && !t.start.hasTemporary", New: "return true"}, bySchedules, "kill-mysqld", "wrong"},

	// Error 1213 goes to whichever statement follows a lost transaction, and is then forgotten.
	{mutants.Mutant{Name: "error-at-any-statement", File: stateFolder + "lost_transaction.go", Old: "return combined", New: "return statement.WritesOrCommits"},
		bySample, allFaults, string(replaydiff.PartialCommit)},
	{mutants.Mutant{Name: "read-settles-loss", File: stateFolder + "command.go",
		Old: "tx = transaction{status: r.Result.Status, told: told}", New: "tx = transaction{status: r.Result.Status}"},
		bySample, allFaults, string(replaydiff.ForgottenLoss)},
	{mutants.Mutant{Name: "mutex", File: stateFolder + "lost_transaction.go", Old: "return &errLostLock", New: "return nil"},
		bySample, allFaults, string(replaydiff.TwoHolders)},
	{mutants.Mutant{Name: "warnings-fail", File: stateFolder + "lost.go", Old: "return s.last.admitShowWarnings(server{conn, s.caps}, c.Analysis.Kind())"},
		bySample, allFaults, string(replaydiff.WrongResponse)},
	{mutants.Mutant{Name: "wait-ignores-disconnect", File: lifecycleFile, Old: "return EndSession", New: "return Continue"},
		bySample, allFaults, "abandoned write"},
	{mutants.Mutant{Name: "wait-ignores-kill", File: lifecycleFile, Old: "return RefuseKilled", New: "return Continue"},
		bySample, allFaults, string(replaydiff.KillIgnored)},
}

// checker injects faults into a new cluster, and returns the violations that begin with the given text.
type checker func(t *testing.T, opt drill.Options, faults, violation string) []string

func byWorkloads(t *testing.T, opt drill.Options, faults, violation string) []string {
	opt.Namespaces = true
	r := startRun(t, opt)
	return slices.DeleteFunc(r.play(r.schedule(faults, *mutantFaults)), func(v string) bool { return !strings.HasPrefix(v, violation) })
}

// bySchedules reports violations that begin with a replaydiff.Class. It stops at the first, so it can allow more faults.
func bySchedules(t *testing.T, opt drill.Options, faults, violation string) []string {
	return startOracle(t, opt, faults).detect(violation, 10**mutantFaults)
}

// bySample is like bySchedules, but has only the rounds of TestSchedulesMatchStockServer.
func bySample(t *testing.T, opt drill.Options, faults, violation string) []string {
	return startOracle(t, opt, faults).detect(violation, sampleRounds)
}

func TestMutantsMatchTheSource(t *testing.T) {
	testenv.OnlyFull(t)
	for _, m := range safeguards {
		_, err := m.Source(moduleRoot)
		fixture.NoError(t, err)
	}
}

func TestCheckersDetectMutants(t *testing.T) {
	if *mutantFaults == 0 {
		testenv.RunBy(t, "drill NAME=replay-mutants")
	}
	var all []mutants.Mutant
	for _, m := range safeguards {
		if !slices.ContainsFunc(all, func(other mutants.Mutant) bool { return other.Name == m.Name }) {
			all = append(all, m.Mutant)
		}
	}
	root, err := filepath.Abs(moduleRoot)
	fixture.NoError(t, err)
	program, err := mutants.Together(t.Context(), root, t.TempDir(), "./cmd/phxsql", all)
	fixture.NoError(t, err)
	for _, m := range safeguards {
		t.Run(m.Name, func(t *testing.T) {
			found := m.checker(t, drill.Options{Program: program, NodeEnv: func(int) []string { return []string{m.Env()} }}, m.faults, m.violation)
			if len(found) == 0 {
				t.Fatalf("no checker has reported %q", m.violation)
			}
			t.Logf("%d violations, such as: %s", len(found), found[0])
		})
	}
}
