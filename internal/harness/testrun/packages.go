package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// listed is a package in the output of "go list -json".
type listed struct {
	ImportPath, Dir, ForTest  string
	Deps                      []string
	GoFiles, CgoFiles, SFiles []string
	EmbedFiles                []string
	TestGoFiles, XTestGoFiles []string
	Error                     *struct{ Err string }
}

// catalog is the list of the module's packages and of their test programs, for one kind of build.
type catalog struct {
	tree  *tree
	race  bool
	all   []*listed
	named map[string]*listed // by import path; a package that is compiled for a test has the suffix " [TEST]"
}

func (r *runner) listPackages(ctx context.Context, race bool) (*catalog, error) {
	env, flags := buildSettings(race)
	fields := "-json=ImportPath,Dir,ForTest,Deps,GoFiles,CgoFiles,SFiles,EmbedFiles,TestGoFiles,XTestGoFiles,Error"
	output, err := r.goOutput(ctx, env, slices.Concat([]string{"list", "-e", "-test", "-deps", fields}, flags, []string{"./..."})...)
	if err != nil {
		return nil, err
	}
	c := &catalog{tree: r.tree, race: race, named: map[string]*listed{}}
	for decoder := json.NewDecoder(bytes.NewReader(output)); decoder.More(); {
		p := new(listed)
		if err := decoder.Decode(p); err != nil {
			return nil, fmt.Errorf("read the list of packages: %w", err)
		}
		if p.Error != nil {
			return nil, fmt.Errorf("list package %s: %s", p.ImportPath, p.Error.Err)
		}
		if _, ok := r.tree.relative(p.Dir); ok {
			c.all = append(c.all, p)
			c.named[p.ImportPath] = p
		}
	}
	return c, nil
}

// program returns the description of a program, whose sources are the files of its package and of all that it imports.
// The files go.mod and go.sum stand for other modules.
func (c *catalog) program(p *listed, isTest bool) *program {
	sources := []string{"go.mod", "go.sum"}
	imported := append([]string{p.ImportPath}, p.Deps...)
	if isTest {
		imported = c.named[p.ImportPath+".test"].Deps
	}
	for _, name := range imported {
		dependency, ok := c.named[name]
		if !ok {
			continue
		}
		dir, _ := c.tree.relative(dependency.Dir)
		sources = append(sources, dir) // a new file changes the names in the directory
		for _, file := range slices.Concat(dependency.GoFiles, dependency.CgoFiles, dependency.SFiles, dependency.EmbedFiles) {
			sources = append(sources, path.Join(dir, file))
		}
	}
	slices.Sort(sources)
	sources = slices.Compact(sources)
	key := hash(p.ImportPath, fmt.Sprint(isTest, c.race), c.tree.fingerprint(sources))
	return &program{importPath: p.ImportPath, isTest: isTest, race: c.race, sources: sources, key: key, linked: make(chan struct{})}
}

// product returns the description of the program phxsql.
func (c *catalog) product() (*program, error) {
	for _, p := range c.all {
		if p.ForTest == "" && strings.HasSuffix(p.ImportPath, "/"+productDir) {
			return c.program(p, false), nil
		}
	}
	return nil, fmt.Errorf("find the package %s", productDir)
}

// productDir is the directory of the program that the end-to-end tests run.
const productDir = "cmd/phxsql"

// testPackage is a package that has tests.
type testPackage struct {
	importPath string
	dir        string // relative to the module's root
	program    *program
	data       []string // the files in the package's directory and in its testdata
	tests      []testFunc

	startsServers bool // it may start mysqld
	concurrent    bool // it starts goroutines or synchronizes them

	earlyInputs []input // what it may use before the log of its inputs begins
}

// testFunc is a top-level test, fuzz test or example.
type testFunc struct {
	name     string
	onlyFull bool // it begins with testenv.OnlyFull
}

var (
	serverUse      = regexp.MustCompile(`mysqltest|testenv\.NotShort`)
	concurrencyUse = regexp.MustCompile(`(?m)^\s*go [a-zA-Z(]|\.Go\(|AfterFunc\(|\bchan\b|"sync(/atomic)?"|"net/http(/httptest)?"`)
	testName       = regexp.MustCompile(`^(Test|Fuzz|Example)($|\P{Ll})`)
)

// testPackages returns the packages with tests whose import paths match a pattern.
func (c *catalog) testPackages(selected *regexp.Regexp) ([]*testPackage, error) {
	var packages []*testPackage
	for _, p := range c.all {
		if _, tested := c.named[p.ImportPath+".test"]; !tested || !selected.MatchString(p.ImportPath) {
			continue
		}
		dir, _ := c.tree.relative(p.Dir)
		tp := &testPackage{importPath: p.ImportPath, dir: dir, program: c.program(p, true), data: c.dataFiles(dir)}
		for _, file := range slices.Concat(p.GoFiles, p.TestGoFiles, p.XTestGoFiles) {
			if err := tp.readFile(filepath.Join(p.Dir, file)); err != nil {
				return nil, err
			}
		}
		packages = append(packages, tp)
	}
	slices.SortFunc(packages, func(a, b *testPackage) int { return strings.Compare(a.dir, b.dir) })
	return packages, nil
}

// dataFiles returns the files that a package's tests can pass to other programs: all below its directory, except
// the manual and the directories of other packages.
func (c *catalog) dataFiles(dir string) []string {
	var others []string
	for _, p := range c.all {
		if other, _ := c.tree.relative(p.Dir); strings.HasPrefix(other, dir+"/") {
			others = append(others, other+"/")
		}
	}
	return slices.DeleteFunc(c.tree.source(dir), func(name string) bool {
		return slices.ContainsFunc(others, func(other string) bool { return strings.HasPrefix(name+"/", other) })
	})
}

func (p *testPackage) readFile(name string) error {
	text, err := os.ReadFile(name)
	if err != nil {
		return fmt.Errorf("read package %s: %w", p.dir, err)
	}
	p.startsServers = p.startsServers || serverUse.Match(text)
	p.concurrent = p.concurrent || concurrencyUse.Match(text)
	if !strings.HasSuffix(name, "_test.go") {
		return nil
	}
	file, err := parser.ParseFile(token.NewFileSet(), name, text, parser.SkipObjectResolution)
	if err != nil {
		return err
	}
	p.earlyInputs = append(p.earlyInputs, earlyInputs(file)...)
	for _, declaration := range file.Decls {
		f, ok := declaration.(*ast.FuncDecl)
		if ok && f.Recv == nil && testName.MatchString(f.Name.Name) && f.Name.Name != "TestMain" {
			p.tests = append(p.tests, testFunc{name: f.Name.Name, onlyFull: beginsWithOnlyFull(f)})
		}
	}
	return nil
}

func beginsWithOnlyFull(f *ast.FuncDecl) bool {
	if f.Body == nil || len(f.Body.List) == 0 {
		return false
	}
	statement, ok := f.Body.List[0].(*ast.ExprStmt)
	if !ok {
		return false
	}
	call, ok := statement.X.(*ast.CallExpr)
	if !ok {
		return false
	}
	function, ok := call.Fun.(*ast.SelectorExpr)
	return ok && function.Sel.Name == "OnlyFull"
}

func (p *testPackage) isEndToEnd() bool { return strings.HasPrefix(p.dir, "test/e2e/") }
