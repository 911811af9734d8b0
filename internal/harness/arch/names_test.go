package arch

import (
	"cmp"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	testName   = regexp.MustCompile(`\b(?:Test|Fuzz|Benchmark)[A-Z]\w*`)
	testFunc   = regexp.MustCompile(`(?ms)^func (` + testName.String() + `)\((?:[^\n]*\}$|.*?^\})`)
	otherSuite = regexp.MustCompile(`testenv\.(OnlyLong|RunBy)\(`)
	sourcePath = regexp.MustCompile("(?:[ `(]|\\./)((?:internal|cmd|test|paxos|wal|vfs|samples|packaging|tools)/[\\w/.-]*\\w)")
	makeTarget = regexp.MustCompile("(?m)(?:`|^)make ([a-z][\\w-]*)(?:`|$| +[#A-Z])")
	namedEntry = regexp.MustCompile(`make ((?:drill|bench) NAME=[a-z][a-z-]*)`)
	guarantee  = regexp.MustCompile(`(?m)^(\d+)\. \*\*(.*?)\.\*\*`)
	testsRow   = regexp.MustCompile(`(?m)^\| (\d+) \| (.*?) \|(.*)\|$`)
)

// suite is the smallest suite that runs a test; see package testenv.
type suite int

const (
	basicSuite suite = iota + 1
	fullSuite
	longSuite
)

// testSuites maps the name of every test in the directory to its suite.
func testSuites(t *testing.T, dir string) map[string]suite {
	tests := map[string]suite{}
	for _, file := range files(t, "_test.go") {
		if !strings.HasPrefix(file, dir) {
			continue
		}
		for _, m := range testFunc.FindAllStringSubmatch(read(t, file), -1) {
			in := basicSuite
			if strings.Contains(m[0], "{\n\ttestenv.OnlyFull(t)\n") {
				in = fullSuite
			} else if otherSuite.MatchString(m[0]) {
				in = longSuite
			}
			tests[m[1]] = min(in, cmp.Or(tests[m[1]], in))
		}
	}
	return tests
}

// mentions searches the documentation and the make targets for a pattern. For each match, it calls
// the given function with the file name and the last submatch.
func mentions(t *testing.T, pattern *regexp.Regexp, check func(file, name string)) {
	found := false
	for _, file := range files(t, ".md", "Makefile", "test/drill", "test/benchmark") {
		for _, m := range pattern.FindAllStringSubmatch(read(t, file), -1) {
			found = true
			check(file, m[len(m)-1])
		}
	}
	if !found {
		t.Errorf("nothing matches %s", pattern)
	}
}

func TestDocumentedTestsExist(t *testing.T) {
	tests := testSuites(t, root)
	mentions(t, testName, func(file, name string) {
		if _, ok := tests[name]; !ok {
			t.Errorf("%s: no test %s", file, name)
		}
	})
}

func TestDocumentedPathsExist(t *testing.T) {
	mentions(t, sourcePath, func(file, name string) {
		if _, err := os.Stat(filepath.Join(root, name)); err != nil {
			t.Errorf("%s: no path %s", file, name)
		}
	})
}

func TestDocumentedMakeTargetsExist(t *testing.T) {
	makefile := read(t, root+"/Makefile")
	catalogs := map[string]string{"drill": read(t, root+"/test/drill"), "bench": read(t, root+"/test/benchmark")}
	listed := func(target, name string) bool { return strings.Contains(catalogs[target], "\n"+name+") # ") }
	mentions(t, makeTarget, func(file, name string) {
		drill, isDrill := strings.CutSuffix(name, "-drill")
		bench, isBench := strings.CutPrefix(name, "bench-")
		short := (isDrill && listed("drill", drill)) || (isBench && listed("bench", bench))
		if !short && !strings.Contains(makefile, "\n"+name+":") {
			t.Errorf("%s: no make target %s", file, name)
		}
	})
	mentions(t, namedEntry, func(file, command string) {
		if target, name, _ := strings.Cut(command, " NAME="); name != "list" && !listed(target, name) {
			t.Errorf("%s: 'make %s' has no entry %s", file, target, name)
		}
	})
}

func TestEveryGuaranteeHasTestInBasicSuite(t *testing.T) {
	tests := testSuites(t, root)
	if tests["TestRejoinMatrix"] != longSuite {
		t.Error("a test of the long suite is not recognized")
	}
	named := map[string][]string{} // test names by the guarantee's number and title
	for _, row := range testsRow.FindAllStringSubmatch(read(t, root+"/docs/internals/guarantee-tests.md"), -1) {
		named[row[1]+". "+row[2]] = testName.FindAllString(row[3], -1)
	}
	stated := guarantee.FindAllStringSubmatch(read(t, root+"/docs/guarantees.md"), -1)
	if len(stated) == 0 || len(stated) != len(named) {
		t.Fatalf("found %d guarantees, and tests for %d", len(stated), len(named))
	}
	for _, m := range stated {
		title := m[1] + ". " + m[2]
		if !slices.ContainsFunc(named[title], func(name string) bool { return tests[name] == basicSuite }) {
			t.Errorf("guarantee %q has no test that 'make test' runs", title)
		}
		for _, name := range named[title] {
			if tests[name] == longSuite {
				t.Errorf("guarantee %q names %s, which 'make test-full' does not run", title, name)
			}
		}
	}
}

// Cluster tests take most of the time of 'make test', so it has only those of the guarantees.
func TestBasicSuiteHasOnlyClusterTestsOfGuarantees(t *testing.T) {
	named := testName.FindAllString(read(t, root+"/docs/internals/guarantee-tests.md"), -1)
	for name, in := range testSuites(t, filepath.Join(root, "test/e2e")) {
		if in == basicSuite && name != "TestMain" && !slices.Contains(named, name) {
			t.Errorf("%s tests no guarantee: begin it with testenv.OnlyFull(t)", name)
		}
	}
}

// A call of OnlyFull that test/run does not find would exclude a test from both 'make test' and
// 'make test-full'.
func TestOnlyFullBeginsTopLevelTests(t *testing.T) {
	first := regexp.MustCompile(`(?m)^func Test\w+\(t \*testing\.T\) \{\n\ttestenv\.OnlyFull\(t\)$`)
	call := regexp.MustCompile(`(?m)^[^/"\n]*testenv\.OnlyFull\(`)
	for _, file := range files(t, ".go") {
		text := read(t, file)
		if len(call.FindAllString(text, -1)) != len(first.FindAllString(text, -1)) {
			t.Errorf("%s: testenv.OnlyFull must be the first statement of a top-level test", file)
		}
	}
}
