package mutants

import (
	"cmp"
	"context"
	"fmt"
	"os/exec"
	"path"
	"regexp"
	"strings"
	"time"
)

// testPackage returns the directory of the package that contains m.Test.
func (m Mutant) testPackage() string { return cmp.Or(m.In, path.Dir(m.File)) }

// goTest is a test or a subtest in a package of the module at root.
type goTest struct{ root, pkg, name string }

// detect runs the test with an overlay. A failure counts only if the test passes without the overlay.
func (t goTest) detect(ctx context.Context, overlay string) (Result, error) {
	passed, output, err := t.run(ctx)
	if err != nil {
		return Result{}, err
	}
	if !passed {
		return Result{}, fmt.Errorf("run %s in %s: it fails without the mutant\n%s", t.name, t.pkg, output)
	}
	start := time.Now()
	passed, _, err = t.run(ctx, "-count=1", "-overlay", overlay)
	if err != nil || passed {
		return Result{}, err
	}
	return Result{Found: true, Rule: "test", After: time.Since(start)}, nil
}

// run reports whether the test passed or failed. Any other outcome is an error: the code does not
// compile, or the test is missing, is skipped or hangs.
func (t goTest) run(ctx context.Context, flags ...string) (passed bool, output string, err error) {
	pattern := "^" + strings.ReplaceAll(regexp.QuoteMeta(t.name), "/", "$/^") + "$"
	args := append([]string{"test", "./" + t.pkg, "-v", "-vet=off", "-timeout=5m", "-run", pattern}, flags...)
	cmd := exec.CommandContext(ctx, "go", args...)
	cmd.Dir = t.root
	cmd.Env = append(cmd.Environ(), "RAPID_SEED=1", "RAPID_NOFAILFILE=true") // property tests must be repeatable, and leave no files
	out, err := cmd.CombinedOutput()
	output = string(out)
	switch {
	case strings.Contains(output, "--- FAIL: "+t.name+" ("):
		return false, output, nil
	case err != nil:
		return false, output, fmt.Errorf("run %s in %s: %w\n%s", t.name, t.pkg, err, output)
	case !strings.Contains(output, "--- PASS: "+t.name+" ("):
		return false, output, fmt.Errorf("run %s in %s: it is missing or was skipped\n%s", t.name, t.pkg, output)
	}
	return true, output, nil
}
