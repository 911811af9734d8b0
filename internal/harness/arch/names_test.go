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
	guarantee  = regexp.MustCompile(`(?m)^\| (\d+) \|.*\|(.*)\|$`)
)

// testsInGate returns all test names. The value for each name is true if 'make test' runs that
// test.
func testsInGate(t *testing.T) map[string]bool {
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
	tests := testsInGate(t)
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
	tests := testsInGate(t)
	if tests["TestRejoinMatrix"] {
		t.Error("a test of another suite is not recognized")
	}
	rows := guarantee.FindAllStringSubmatch(read(t, root+"/docs/guarantees.md"), -1)
	if len(rows) == 0 {
		t.Fatal("no guarantee was found")
	}
	for _, row := range rows {
		names := testName.FindAllString(row[2], -1)
		if len(names) == 0 {
			t.Errorf("guarantee %s names no test", row[1])
		}
		for _, name := range names {
			if !tests[name] {
				t.Errorf("guarantee %s names %s, which 'make test' does not run", row[1], name)
			}
		}
	}
}
