package main

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/testenv"
)

// The suites basic and rest must together run each test once, and link each program once.
func TestSuitesShareProgramsAndDivideTests(t *testing.T) {
	testenv.OnlyFull(t)
	testenv.NotShort(t)
	m := newModule(t)
	m.options.reuse = false
	m.options.programs = t.TempDir()
	m.options.goCommand = filepath.Join(m.outside, "logging-go")
	commands := filepath.Join(m.outside, "commands")
	m.writeScript(m.options.goCommand, fmt.Sprintf(`echo "$@" >>%s; exec go "$@"`, commands))
	t.Setenv(testenv.EnvBasic, "")
	for dir, prefix := range map[string]string{"internal/proxy": "Proxy", "test/e2e/cluster": "Cluster"} {
		m.write(dir+"/env_test.go", "package "+filepath.Base(dir)+`
			import ("os"; "testing")
			type suites struct{}
			var testenv suites
			func (suites) OnlyFull(t *testing.T) { if os.Getenv("PHXSQL_TEST_BASIC") == "1" { t.Skip("not in this suite: make test-full") } }`)
		m.addTest(dir, prefix+"Basic", `t.Parallel(); t.Run("first", func(*testing.T) {})`)
		m.addTest(dir, prefix+"Full", onlyFull)
	}
	for _, c := range []struct{ suite, run, want string }{
		{"basic", "", "ClusterBasic ProxyBasic"},
		{"rest", "", "ClusterFull ProxyFull"},
		{"rest", "Cluster|Basic", "ClusterFull"},
		{"unit", "", "ProxyBasic ProxyFull"},
		{"e2e", "Basic", "ClusterBasic"},
	} {
		if ran, passed, output := m.run(c.suite, "-run", c.run); ran != c.want || !passed {
			t.Errorf("%s -run %q has run %q, want %q\n%s", c.suite, c.run, ran, c.want, output)
		}
	}
	for _, run := range []string{"Missing", "Basic/missing"} {
		if _, passed, output := m.run("all", "-run", run); passed || !strings.Contains(output, "no test has run") {
			t.Errorf("-run %q selects nothing, but:\n%s", run, output)
		}
	}
	log, err := os.ReadFile(commands)
	if links := strings.Count(string(log), " -o "); err != nil || links != 3 {
		t.Errorf("%d links of 3 programs, error %v:\n%s", links, err, log)
	}
}

// The runner finds the end-to-end tests in the source. A test that it missed would run in no suite.
func TestPlanHasEachEndToEndTest(t *testing.T) {
	testenv.OnlyFull(t)
	testenv.NotShort(t)
	r, err := newRunner(t.Context(), options{root: "../../..", goCommand: "go", processors: 2, clusters: 2}, io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	jobs, err := r.plan(t.Context(), []string{"all"}, nil)
	if err != nil {
		t.Fatal(err)
	}
	var planned, names []string
	for _, j := range jobs {
		names = append(names, j.pkg.dir, j.test)
		if j.test != "" {
			planned = append(planned, j.test)
		}
	}
	found, err := exec.CommandContext(t.Context(), "grep", "-rhoE", `^func Test\w+\(\w+ \*testing\.T\)`, "../../../test/e2e").Output()
	if err != nil {
		t.Fatal(err)
	}
	want := regexp.MustCompile(`Test\w+`).FindAllString(string(found), -1)
	slices.Sort(want)
	slices.Sort(planned)
	if !slices.Equal(planned, want) {
		t.Errorf("the plan has the end-to-end tests\n%v\nbut the source has\n%v", planned, want)
	}
	for _, name := range slowest {
		if !slices.Contains(names, name) {
			t.Errorf("the list of the slowest jobs has %s, which does not exist", name)
		}
	}
}

func TestFlagsAreTranslated(t *testing.T) {
	for _, c := range []struct{ args, selection, passed string }{
		{"", "^(TestA|TestB|TestAB)$", ""},
		{"-v -count=2 -timeout 5m -engine-series 8.4", "^(TestA|TestB|TestAB)$", "-test.count=2 -test.timeout 5m -engine-series 8.4"},
		{"-run TestA", "^(TestA|TestAB)$", ""},
		{"--run=A$/first|B/(x|y)/z", "^(TestA)$/first|^(TestB|TestAB)$/(x|y)/z", ""},
		{`-run Test([/|]|A\|)`, "", ""},
	} {
		f, err := parseTestFlags(strings.Fields(c.args))
		selection, passed := f.selection("TestA", "TestB", "TestAB"), strings.Join(f.passed, " ")
		if err != nil || selection != c.selection || passed != c.passed {
			t.Errorf("%q: selection %q, flags %q, error %v", c.args, selection, passed, err)
		}
	}
	for _, args := range []string{"-run", "-run Test("} {
		if _, err := parseTestFlags(strings.Fields(args)); err == nil {
			t.Errorf("%q is accepted", args)
		}
	}
}

func TestCustomFlagSelectsItsPackages(t *testing.T) {
	m := newModule(t)
	define := func(file, name string) { m.write(file, fmt.Sprintf("var _ = flag.Int(%q, 0, %q)", name, "usage")) }
	define("fixture.go", "engine-series")
	define("seed.go", "seed")
	define("a_test.go", "faults")
	define("b_test.go", "runs")
	files, err := readTree(m.options.root)
	if err != nil {
		t.Fatal(err)
	}
	packages := []*testPackage{
		{dir: "a", program: &program{sources: []string{"fixture.go", "seed.go", "a_test.go"}}},
		{dir: "b", program: &program{sources: []string{"fixture.go", "seed.go", "b_test.go"}}},
		{dir: "c", program: &program{sources: []string{"fixture.go"}}},
	}
	for args, want := range map[string]string{
		"-engine-series 8.4": "abc", "-rapid.checks=1": "abc", "-seed -1": "ab", "-seed 1 -runs=2": "b", "-faults 1 -runs 2": "", "-unknown": "",
	} {
		f, _ := parseTestFlags(strings.Fields(args))
		accepting, err := f.accepting(slices.Clone(packages), files)
		got := ""
		for _, p := range accepting {
			got += p.dir
		}
		if got != want || (err != nil) != (want == "") {
			t.Errorf("%q: packages %q, want %q; error %v", args, got, want, err)
		}
	}
}
