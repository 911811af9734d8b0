// Package mutants injects bugs into production code to verify that the tests detect them. Each
// bug is a patch, applied through the go command's -overlay flag, so the source stays unchanged.
package mutants

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/harness/sim"
)

// All lists the mutants of `make mutants`.
var All = slices.Concat(consensus, guarantees, planned)

// Mutant is one injected bug.
type Mutant struct {
	Name string
	Why  string // description of the bug
	File string // relative to the module root
	Old  string // the source text to replace; must occur in the file exactly once
	New  string
	// Guarantee is the number of the guarantee in docs/guarantees.md that the bug violates, if it is assigned to one.
	Guarantee int
	// Classic marks the well-known Paxos bugs, which the default test suite must detect. The
	// function Together builds all of these mutants into one binary, with an if-else that selects
	// the original code (Old) or the buggy code (New) at run time. Old and New must therefore be
	// whole statements.
	Classic bool
	// If the field Every is not 0, the search for this bug uses only simulator seeds that are
	// multiples of Every. A seed's divisors determine which kind of fault the simulation
	// concentrates on. For example, set Every to sim.Disk for a bug that needs disk faults.
	Every uint64
	// Scenario names the script of package sim that exposes the bug.
	Scenario string
	// Story names a scripted test in paxos/testdata, for a bug that random simulations do not trigger
	// within minutes.
	Story string
	// Test names a Go test, or a subtest as Test/name, that passes without the bug and fails with it.
	// It must not start a cluster.
	Test string
	// In is the directory of that test's package. The default is the directory of File.
	In string
}

// Source returns the patched source of the mutant.
func (m Mutant) Source(root string) ([]byte, error) {
	b, err := os.ReadFile(filepath.Join(root, m.File))
	if err != nil {
		return nil, fmt.Errorf("read source of mutant %s: %w", m.Name, err)
	}
	if n := bytes.Count(b, []byte(m.Old)); n != 1 {
		return nil, fmt.Errorf("patch mutant %s: its text is %d times in %s, want once "+
			"(hint: the source has changed; update the mutant)", m.Name, n, m.File)
	}
	return bytes.Replace(b, []byte(m.Old), []byte(m.New), 1), nil
}

// Find tries to detect the injected bug. If m.Story or m.Test names a test, Find runs that test.
// Otherwise it runs the simulator, starting at the given seed, until the time limit. Build output
// goes to dir.
func (m Mutant) Find(ctx context.Context, root, dir string, seed uint64, limit time.Duration) (Result, error) {
	src, err := m.Source(root)
	if err != nil {
		return Result{}, err
	}
	overlay, err := writeOverlay(root, dir, m.Name, map[string][]byte{m.File: src})
	if err != nil {
		return Result{}, err
	}
	switch {
	case m.Story != "":
		return goTest{root, "paxos", "TestProtocolScenarios/" + m.Story}.detect(ctx, overlay)
	case m.Test != "":
		return goTest{root, m.testPackage(), m.Test}.detect(ctx, overlay)
	}
	program, err := build(ctx, root, dir, m.Name, overlay, simulator)
	if err != nil {
		return Result{}, err
	}
	defer os.Remove(program) // best effort: the directory is removed later anyway
	return m.Search(ctx, program, seed, limit)
}

// writeOverlay writes the patched sources, and the overlay file that makes the go command use them
// instead of the originals. The keys of the sources map are paths relative to the module root.
func writeOverlay(root, dir, name string, sources map[string][]byte) (string, error) {
	replace := map[string]string{}
	for file, src := range sources {
		patched := filepath.Join(dir, name+"-"+strings.ReplaceAll(file, "/", "-"))
		replace[filepath.Join(root, file)] = patched
		if err := os.WriteFile(patched, src, 0o600); err != nil {
			return "", fmt.Errorf("write mutant %s: %w", name, err)
		}
	}
	list, err := json.Marshal(map[string]map[string]string{"Replace": replace})
	if err != nil {
		return "", fmt.Errorf("encode overlay: %w", err)
	}
	overlay := filepath.Join(dir, name+".json")
	if err := os.WriteFile(overlay, list, 0o600); err != nil {
		return "", fmt.Errorf("write mutant %s: %w", name, err)
	}
	return overlay, nil
}

const simulator = "./internal/harness/sim/cmd/phxsim"

// build builds a main package with the given overlay.
func build(ctx context.Context, root, dir, name, overlay, pkg string) (string, error) {
	program := filepath.Join(dir, path.Base(pkg)+"-"+name)
	cmd := exec.CommandContext(ctx, "go", "build", "-overlay", overlay, "-o", program, pkg)
	cmd.Dir = root
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build mutant %s: %w\n%s", name, err, out)
	}
	return program, nil
}

// By describes the check that should detect the mutant.
func (m Mutant) By() string {
	switch {
	case m.Scenario != "":
		return "scenario " + m.Scenario
	case m.Story != "":
		return "story " + m.Story
	case m.Test != "":
		return path.Base(m.testPackage()) + ": " + m.Test
	case m.Every == sim.Reshuffle:
		return "seeds of changing members"
	case m.Every == sim.Snapshots:
		return "seeds of snapshots"
	case m.Every == sim.Reads:
		return "seeds of reads"
	case m.Every == sim.SlowLinks:
		return "seeds of slow links"
	case m.Every == sim.LeaseDurations:
		return "seeds of lengths of leases"
	case m.Every == sim.Disk:
		return "seeds of failing disks"
	}
	return "seeds"
}

// Result is the outcome of the search for a mutant.
type Result struct {
	Found bool
	Rule  string // the invariant that was violated
	Seed  uint64
	Runs  uint64        // number of seeds that were run to find the mutant
	After time.Duration // simulation run time
}

var failLine = regexp.MustCompile(`FAIL rule=(\S+) seed=(\d+) after=(\S+)`)

// Search tries to detect the mutant by running a simulator binary that contains it. The simulator
// runs either the mutant's scenario or random schedules.
func (m Mutant) Search(ctx context.Context, program string, seed uint64, limit time.Duration) (Result, error) {
	step := max(1, m.Every)
	seed *= step
	args := []string{"-quiet", "-seed", strconv.FormatUint(seed, 10), "-step", strconv.FormatUint(step, 10), "-for", limit.String()}
	if m.Scenario != "" {
		args = []string{"-quiet", "-blind", "-scenario", m.Scenario}
	}
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Env = append(os.Environ(), m.Env())
	out, err := cmd.CombinedOutput()
	hit := failLine.FindSubmatch(out)
	if hit == nil {
		if err != nil {
			return Result{}, fmt.Errorf("run %s: %w\n%s", filepath.Base(program), err, out)
		}
		return Result{}, nil
	}
	r := Result{Found: true, Rule: string(hit[1])}
	r.Seed, _ = strconv.ParseUint(string(hit[2]), 10, 64) // the pattern guarantees digits
	r.After, _ = time.ParseDuration(string(hit[3]))
	r.Runs = 1
	if m.Scenario == "" {
		r.Runs = (r.Seed-seed)/step + 1
	}
	return r, nil
}
