package arch

import (
	"errors"
	"fmt"
	"go/ast"
	"go/build"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// packageOrTest matches what the page of the guarantees' tests names. A package applies to the tests that follow it.
var packageOrTest = regexp.MustCompile("`((?:internal|cmd|test|paxos|wal|vfs|samples|packaging|tools)(?:/[\\w/]+)?)`|" + testName.String())

// The gate runs all tests of 'make test-full' in the main module.
func TestGateRunsTestsOfGuarantees(t *testing.T) {
	dir, count := "", 0
	for _, m := range packageOrTest.FindAllStringSubmatch(read(t, root+"/docs/internals/guarantee-tests.md"), -1) {
		if m[1] != "" {
			dir = m[1]
			continue
		}
		count++
		if err := checkInGate(root, dir, m[0]); err != nil {
			t.Errorf("guarantee-tests.md names %s in %q, which the gate does not run: %v", m[0], dir, err)
		}
	}
	if count == 0 {
		t.Error("guarantee-tests.md names no test")
	}
}

// checkInGate returns why the gate does not run a test. The directory test/e2e stands for the packages below it.
func checkInGate(top, dir, name string) error {
	pattern := filepath.Join(top, dir, "*_test.go")
	if dir == "test/e2e" {
		pattern = filepath.Join(top, dir, "*", "*_test.go")
	}
	candidates, err := filepath.Glob(pattern)
	if err != nil {
		return err
	}
	var reasons []error
	for _, file := range candidates {
		text, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		if strings.Contains(string(text), "\nfunc "+name+"(") {
			reasons = append(reasons, checkRuns(top, file, name))
		}
	}
	if len(reasons) == 0 {
		return errors.New("the package has no such test")
	}
	return errors.Join(reasons...)
}

// checkRuns returns why the gate does not run a test that a file declares.
func checkRuns(top, file, name string) error {
	for dir := filepath.Dir(file); dir != filepath.Clean(top); dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			return errors.New("it is in another module")
		}
	}
	gate := build.Default
	gate.GOOS = "linux"
	gate.CgoEnabled = false
	if built, err := gate.MatchFile(filepath.Split(file)); err != nil || !built {
		return errors.Join(err, errors.New("a build constraint excludes it"))
	}
	uses, err := parseUses(filepath.Dir(file))
	if err != nil {
		return err
	}
	if chain := uses.chainToSkip(name, map[string]bool{}); chain != "" {
		return fmt.Errorf("it can skip to another suite: %s", chain)
	}
	return nil
}

// useGraph maps the functions of a package to the names that they use. The key of a method is ".Name", which stands
// for the methods of all types. A use of package testenv is "testenv.Name".
type useGraph map[string][]string

func parseUses(dir string) (useGraph, error) {
	names, err := filepath.Glob(filepath.Join(dir, "*.go"))
	if err != nil {
		return nil, err
	}
	graph := useGraph{}
	for _, name := range names {
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		for _, declaration := range file.Decls {
			if f, ok := declaration.(*ast.FuncDecl); ok && f.Body != nil {
				graph.add(f)
			}
		}
	}
	return graph, nil
}

func (g useGraph) add(f *ast.FuncDecl) {
	key := f.Name.Name
	if f.Recv != nil {
		key = "." + key
	}
	var visit func(ast.Node) bool
	visit = func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.Ident:
			g[key] = append(g[key], n.Name)
		case *ast.SelectorExpr:
			if isName(n.X, "testenv") {
				g[key] = append(g[key], "testenv."+n.Sel.Name)
			} else {
				g[key] = append(g[key], "."+n.Sel.Name)
				ast.Inspect(n.X, visit)
			}
			return false
		}
		return true
	}
	ast.Inspect(f.Body, visit)
}

// chainToSkip returns the calls by which a function reaches a skip to another suite, or "" if there are none.
func (g useGraph) chainToSkip(name string, seen map[string]bool) string {
	if name == "testenv.OnlyLong" || name == "testenv.RunBy" {
		return name
	}
	if seen[name] {
		return ""
	}
	seen[name] = true
	for _, used := range g[name] {
		if chain := g.chainToSkip(used, seen); chain != "" {
			return name + " > " + chain
		}
	}
	return ""
}

func TestTestsOutsideGateAreDetected(t *testing.T) {
	const empty = "package a\nfunc TestA(t *testing.T) {}"
	for name, c := range map[string]struct {
		files map[string]string
		want  string
	}{
		"in the gate":     {map[string]string{"a/a_test.go": "package a\nfunc TestA(t *testing.T) { testenv.NotShort(t) }"}, "<nil>"},
		"another package": {map[string]string{"a/b/a_test.go": empty}, "no such test"},
		"another module":  {map[string]string{"a/a_test.go": empty, "a/go.mod": "module a"}, "another module"},
		"build tag":       {map[string]string{"a/a_test.go": "//go:build slow\n\n" + empty}, "build constraint"},
		"another system":  {map[string]string{"a/a_darwin_test.go": empty}, "build constraint"},
		"long":            {map[string]string{"a/a_test.go": "package a\nfunc TestA(t *testing.T) { testenv.OnlyLong(t) }"}, "TestA > testenv.OnlyLong"},
		"helpers": {map[string]string{
			"a/a_test.go": "package a\nfunc TestA(t *testing.T) { t.Run(name, start) }",
			"a/b_test.go": "package a\nfunc start(t *testing.T) { run{}.skip(t) }\nfunc (run) skip(t *testing.T) { testenv.RunBy(t, target) }",
		}, "TestA > start > .skip > testenv.RunBy"},
	} {
		top := t.TempDir()
		for file, text := range c.files {
			file = filepath.Join(top, file)
			if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o750), os.WriteFile(file, []byte(text), 0o600)); err != nil {
				t.Fatal(err)
			}
		}
		if got := fmt.Sprint(checkInGate(top, "a", "TestA")); !strings.Contains(got, c.want) {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}
