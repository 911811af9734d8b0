package arch

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"strings"
	"testing"
)

// sources parses the files under a directory that are neither tests nor generated.
func sources(t *testing.T, top string) map[string][]*ast.File {
	t.Helper()
	all := map[string][]*ast.File{}
	err := filepath.WalkDir(top, func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && (d.Name() == "testdata" || d.Name() == "node_modules" || (strings.HasPrefix(d.Name(), ".") && name != top)):
			return fs.SkipDir
		case !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go"):
			return nil
		}
		f, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		dir, err := filepath.Rel(root, filepath.Dir(name))
		if !ast.IsGenerated(f) {
			all[filepath.ToSlash(dir)] = append(all[filepath.ToSlash(dir)], f)
		}
		return err
	})
	if err != nil {
		t.Fatalf("read the module: %v", err)
	}
	return all
}

// receiver returns the name of a method's receiver type, or "" for a function.
func receiver(f *ast.FuncDecl) string {
	if f.Recv == nil {
		return ""
	}
	x := f.Recv.List[0].Type
	for {
		switch of := x.(type) {
		case *ast.StarExpr:
			x = of.X
		case *ast.IndexExpr:
			x = of.X
		case *ast.IndexListExpr:
			x = of.X
		case *ast.Ident:
			return of.Name
		default:
			return ""
		}
	}
}

// compositeTypes lists large structs whose state is divided into nested structs, called parts. Only
// the methods of a part may assign that part's fields, so that each part can be understood in
// isolation.
var compositeTypes = []struct {
	dir, name string
	parts     int // minimum number of parts
}{
	{"internal/cluster/failover/control", "loop", 5},
	{"internal/consensus/host", "Group", 3},
	{"internal/harness/sim", "world", 6},
	{"paxos", "Core", 6},
	{"paxos/node", "Node", 2},
	{"paxos/node", "group", 2},
	{"wal", "Log", 4},
}

func TestFieldsOfNestedStructsAreNotAssignedExternally(t *testing.T) {
	for _, s := range compositeTypes {
		files := sources(t, root+"/"+s.dir)[s.dir]
		parts := partsOf(files, s.name)
		if len(parts) < s.parts {
			t.Fatalf("%s.%s has the parts %v", s.dir, s.name, parts)
		}
		for _, f := range files {
			for _, d := range f.Decls {
				if d, ok := d.(*ast.FuncDecl); ok && d.Body != nil {
					for _, what := range foreignWrites(d, parts) {
						t.Errorf("%s: %s.%s sets %s", s.dir, receiver(d), d.Name.Name, what)
					}
				}
			}
		}
	}
}

// partsOf returns the parts of the named struct. A part is a field whose type is another struct of
// the same package.
func partsOf(files []*ast.File, name string) map[string]bool {
	structs := map[string]*ast.StructType{}
	for _, f := range files {
		ast.Inspect(f, func(n ast.Node) bool {
			if s, ok := n.(*ast.TypeSpec); ok {
				if of, ok := s.Type.(*ast.StructType); ok {
					structs[s.Name.Name] = of
				}
			}
			return true
		})
	}
	parts := map[string]bool{}
	for _, f := range structs[name].Fields.List {
		if of, ok := f.Type.(*ast.Ident); ok && structs[of.Name] != nil && of.Name != "Options" {
			for _, n := range f.Names {
				parts[n.Name] = true
			}
		}
	}
	return parts
}

// foreignWrites returns the fields of nested structs (parts) that a function assigns. For a part
// named data, it finds both "l.data.x = 1" and "d := &l.data; d.x = 1".
func foreignWrites(f *ast.FuncDecl, parts map[string]bool) []string {
	pointers := map[string]bool{}
	var found []string
	written := func(x ast.Expr) {
		path, through := "", false
		for {
			s, ok := x.(*ast.SelectorExpr)
			if !ok {
				break
			}
			if of, ok := s.X.(*ast.SelectorExpr); ok && parts[of.Sel.Name] {
				through = true
			}
			if of, ok := s.X.(*ast.Ident); ok && pointers[of.Name] {
				through = true
			}
			path, x = "."+s.Sel.Name+path, s.X
		}
		if through {
			found = append(found, strings.TrimPrefix(path, "."))
		}
	}
	ast.Inspect(f.Body, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.IncDecStmt:
			written(n.X)
		case *ast.AssignStmt:
			for i, x := range n.Lhs {
				if name, ok := x.(*ast.Ident); ok && i < len(n.Rhs) {
					of, taken := n.Rhs[i].(*ast.UnaryExpr)
					if taken && of.Op == token.AND {
						s, ok := of.X.(*ast.SelectorExpr)
						pointers[name.Name] = ok && parts[s.Sel.Name]
					}
				}
				written(x)
			}
		}
		return true
	})
	return found
}

// TestExternalAssignmentsToNestedStructsAreDetected checks that foreignWrites detects assignments
// to the fields of a nested struct.
func TestExternalAssignmentsToNestedStructsAreDetected(t *testing.T) {
	const text = "package p\nfunc f() { l.data.lost = 1; d := &l.data; d.count++; d.view.x = 2; l.now = 3; x := &y; x.z = 4 }"
	f, err := parser.ParseFile(token.NewFileSet(), "p.go", text, 0)
	if err != nil {
		t.Fatal(err)
	}
	if got := foreignWrites(f.Decls[0].(*ast.FuncDecl), map[string]bool{"data": true}); len(got) != 3 {
		t.Errorf("found %v", got)
	}
}
