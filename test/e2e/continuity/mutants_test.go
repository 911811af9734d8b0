package continuity

import (
	"flag"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/sim/mutants"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

var mutantFaults = flag.Int("continuity-mutant-faults", 0, "number of faults for each mutant of TestCheckersDetectMutants")

const moduleRoot = "../../.."

// Each mutant removes one safeguard.
var safeguards = []struct {
	mutants.Mutant
	faults, violation string
}{
	{mutants.Mutant{Name: "comparison", File: "internal/proxy/state/replay.go", Old: "return cmp.Or(err, error(ReplayDiffers))", New: "return err"},
		"kill-mysqld", wrongValue},
	{mutants.Mutant{Name: "phase", File: "internal/proxy/recovery.go", Old: "p.AwaitRecovery(s.done)"}, "kill-mysqld", twoHolders},
	{mutants.Mutant{Name: "revocation", File: "internal/cluster/clients/claims/claims.go", Old: "c.revoked[id] = at"}, "cut-client-node", twoHolders},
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
		all = append(all, m.Mutant)
	}
	root, err := filepath.Abs(moduleRoot)
	fixture.NoError(t, err)
	program, err := mutants.Together(t.Context(), root, t.TempDir(), "./cmd/phxsql", all)
	fixture.NoError(t, err)
	for _, m := range safeguards {
		t.Run(m.Name, func(t *testing.T) {
			r := startRun(t, drill.Options{Program: program, Namespaces: true, NodeEnv: func(int) []string { return []string{m.Env()} }})
			found := slices.DeleteFunc(r.play(r.schedule(m.faults, *mutantFaults)), func(v string) bool { return !strings.HasPrefix(v, m.violation) })
			if len(found) == 0 {
				t.Fatalf("no checker has reported that %s", m.violation)
			}
			t.Logf("%d violations, such as: %s", len(found), found[0])
		})
	}
}
