package mutants

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
)

// TestMutationsApplyToCurrentSource detects mutants that no longer match the source.
func TestMutationsApplyToCurrentSource(t *testing.T) {
	root, err := testenv.ModuleRoot()
	if err != nil {
		t.Fatal(err)
	}
	names := map[string]bool{}
	for _, m := range All {
		if names[m.Name] {
			t.Errorf("two mutants are named %s", m.Name)
		}
		names[m.Name] = true
		if m.Why == "" || m.Old == m.New {
			t.Errorf("mutant %s says or changes nothing", m.Name)
		}
		if _, err := m.Source(root); err != nil {
			t.Error(err)
		}
		if m.Test != "" && !declaresTest(t, filepath.Join(root, m.testPackage()), m.Test) {
			t.Errorf("mutant %s: %s has no test %s", m.Name, m.testPackage(), m.Test)
		}
		if strings.HasPrefix(m.testPackage(), "test/") {
			t.Errorf("mutant %s needs a package test, not an end-to-end test", m.Name)
		}
	}
}

func TestEachGuaranteeHasTwoMutants(t *testing.T) {
	root, err := testenv.ModuleRoot()
	if err != nil {
		t.Fatal(err)
	}
	documented := len(regexp.MustCompile(`(?m)^\d+\. \*\*`).FindAllString(readFile(t, filepath.Join(root, "docs/guarantees.md")), -1))
	counts := map[int]int{}
	for _, m := range All {
		counts[m.Guarantee]++
		if m.Guarantee > documented {
			t.Errorf("mutant %s: there is no guarantee %d", m.Name, m.Guarantee)
		}
	}
	for n := 1; n <= documented; n++ {
		if counts[n] < 2 {
			t.Errorf("guarantee %d has %d mutants, want at least 2", n, counts[n])
		}
	}
}

func declaresTest(t *testing.T, dir, test string) bool {
	function, _, _ := strings.Cut(test, "/")
	files, err := filepath.Glob(filepath.Join(dir, "*_test.go"))
	if err != nil {
		t.Fatal(err)
	}
	return slices.ContainsFunc(files, func(file string) bool { return strings.Contains(readFile(t, file), "\nfunc "+function+"(") })
}

func readFile(t *testing.T, path string) string {
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// TestSimulatorDetectsClassicPaxosBugs builds one simulator binary with all classic Paxos bugs, and
// activates them one at a time. The simulator must detect each bug.
func TestSimulatorDetectsClassicPaxosBugs(t *testing.T) {
	testenv.OnlyFull(t)
	testenv.NotShort(t) // builds a program
	root, err := testenv.ModuleRoot()
	if err != nil {
		t.Fatal(err)
	}
	var classics []Mutant
	for _, m := range All {
		if m.Classic {
			classics = append(classics, m)
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute) // mostly build time
	defer cancel()
	program, err := Together(ctx, root, t.TempDir(), simulator, classics)
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range classics {
		t.Run(m.Name, func(t *testing.T) {
			r, err := m.Search(ctx, program, 1, 10*time.Minute) // the seeds are fixed, and the search ends at the first failure
			if err != nil {
				t.Fatal(err)
			}
			if !r.Found {
				t.Fatalf("the simulator did not find: %s", m.Why)
			}
			if m.Scenario != "" && r.Rule != "two-values" && r.Rule != "two-leases" {
				t.Errorf("scenario %s ends with %s, want two-values or two-leases", m.Scenario, r.Rule)
			}
			t.Logf("%s is broken after %d runs, %v", r.Rule, r.Runs, r.After)
		})
	}
	inactive := Mutant{Name: "none"}
	if r, err := inactive.Search(ctx, program, 1, 100*time.Millisecond); err != nil || r.Found {
		t.Errorf("with all mutants inactive: %+v, %v", r, err)
	}
}
