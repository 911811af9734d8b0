package arch

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"slices"
	"testing"
)

// compoundLines returns the positions of three forms that hide an action or the order of evaluation,
// each with its remedy.
func compoundLines(file *ast.File) map[token.Pos]string {
	const (
		unrelated = "put the statement before the condition on its own line"
		several   = "assign at most two values at once"
	)
	found := map[token.Pos]string{}
	for node := range ast.Preorder(file) {
		switch n := node.(type) {
		case *ast.IfStmt:
			if n.Init != nil && !usesResult(n.Init, n.Cond) {
				found[n.Pos()] = unrelated
			}
		case *ast.SwitchStmt:
			if n.Init != nil && !usesResult(n.Init, switchConditions(n)...) {
				found[n.Pos()] = unrelated
			}
		case *ast.AssignStmt:
			if len(n.Rhs) > 2 {
				found[n.Pos()] = several
			}
		case *ast.ValueSpec:
			if len(n.Values) > 2 {
				found[n.Pos()] = several
			}
		case *ast.BinaryExpr:
			if n.Op == token.LOR && (isConjunction(n.X) || isConjunction(n.Y)) {
				found[n.OpPos] = "parenthesize && within ||"
			}
		}
	}
	return found
}

func isConjunction(x ast.Expr) bool {
	binary, ok := x.(*ast.BinaryExpr)
	return ok && binary.Op == token.LAND
}

func switchConditions(s *ast.SwitchStmt) (conditions []ast.Expr) {
	if s.Tag != nil {
		conditions = append(conditions, s.Tag)
	}
	for _, clause := range s.Body.List {
		conditions = append(conditions, clause.(*ast.CaseClause).List...)
	}
	return conditions
}

// usesResult reports whether a condition names something that the statement assigns.
func usesResult(statement ast.Stmt, conditions ...ast.Expr) bool {
	var assigned []string
	switch s := statement.(type) {
	case *ast.AssignStmt:
		for _, x := range s.Lhs {
			assigned = append(assigned, types.ExprString(x))
		}
	case *ast.IncDecStmt:
		assigned = append(assigned, types.ExprString(s.X))
	}
	for _, condition := range conditions {
		for node := range ast.Preorder(condition) {
			if x, ok := node.(ast.Expr); ok && slices.Contains(assigned, types.ExprString(x)) {
				return true
			}
		}
	}
	return false
}

func TestEachLineHasOneAction(t *testing.T) {
	positions := token.NewFileSet()
	for _, name := range files(t, ".go") {
		file, err := parser.ParseFile(positions, name, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for at, remedy := range compoundLines(file) {
			t.Errorf("%v: %s", positions.Position(at), remedy)
		}
	}
}

func TestCompoundLinesAreDetected(t *testing.T) {
	for text, want := range map[string]int{
		"if s.mu.Unlock(); ended {}":            1,
		"if s.x = f(); keep {}":                 1,
		"if x := f(); keep { g(x) }":            1,
		"switch n++; { case done: }":            1,
		"a, b, c = 1, 2, 3":                     1,
		"const a, b, c = 1, 2, 3":               1,
		"x = a || b && c":                       1,
		"if s.x, err = f(); err != nil {}":      0,
		"if s.n++; s.n > limit {}":              0,
		"switch err := f(); { case err == e: }": 0,
		"a, b = b, a":                           0,
		"a, b, c := f()":                        0,
		"x = a || (b && c)":                     0,
	} {
		file, err := parser.ParseFile(token.NewFileSet(), "p.go", "package p\nfunc f() { "+text+" }", 0)
		if err != nil {
			t.Fatal(err)
		}
		if got := len(compoundLines(file)); got != want {
			t.Errorf("%s: %d findings, want %d", text, got, want)
		}
	}
}
