package arch

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var (
	testName   = regexp.MustCompile(`\b(?:Test|Fuzz|Benchmark)[A-Z]\w*`)
	testFunc   = regexp.MustCompile(`(?ms)^func (` + testName.String() + `)\((?:[^\n]*\}$|.*?^\})`)
	otherSuite = regexp.MustCompile(`testenv\.(OnlyLong|RunBy)\(`)
	sourcePath = regexp.MustCompile("(?:[ `(]|\\./)((?:internal|cmd|test|paxos|wal|vfs|samples|packaging|tools)/[\\w/.-]*\\w)")
	makeTarget = regexp.MustCompile("(?m)(?:`|^)make ([a-z][\\w-]*)(?:`|$| +[#A-Z])")
	guarantee  = regexp.MustCompile(`(?m)^(\d+)\. \*\*(.*?)\.\*\*`)
	testsRow   = regexp.MustCompile(`(?m)^\| (\d+) \| (.*?) \|(.*)\|$`)
)

// testsByDefaultSuite maps the name of every test in the module to whether 'make test' runs that
// test.
func testsByDefaultSuite(t *testing.T) map[string]bool {
	tests := map[string]bool{}
	for _, file := range files(t, "_test.go") {
		for _, m := range testFunc.FindAllStringSubmatch(read(t, file), -1) {
			tests[m[1]] = tests[m[1]] || !otherSuite.MatchString(m[0])
		}
	}
	return tests
}

// mentions searches the documentation and the Makefile for a pattern. For each match, it calls the
// given function with the file name and the last submatch.
func mentions(t *testing.T, pattern *regexp.Regexp, check func(file, name string)) {
	found := false
	for _, file := range files(t, ".md", "Makefile") {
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
	tests := testsByDefaultSuite(t)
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
	mentions(t, makeTarget, func(file, name string) {
		if !strings.Contains(makefile, "\n"+name+":") {
			t.Errorf("%s: no make target %s", file, name)
		}
	})
}

func TestEveryGuaranteeHasTestInDefaultSuite(t *testing.T) {
	tests := testsByDefaultSuite(t)
	if tests["TestRejoinMatrix"] {
		t.Error("a test of another suite is not recognized")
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
		if len(named[title]) == 0 {
			t.Errorf("guarantee %q has no test", title)
		}
		for _, name := range named[title] {
			if !tests[name] {
				t.Errorf("guarantee %q names %s, which 'make test' does not run", title, name)
			}
		}
	}
}
