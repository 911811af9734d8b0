package console

import (
	"go/ast"
	"slices"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/platform/problem"
)

func TestTroubleshootingPagesListTheDeclaredProblems(t *testing.T) {
	const english = "docs/operate/troubleshooting.md"
	for _, page := range []string{english, "docs/zh-CN/troubleshooting.md"} {
		var listed []string
		for _, row := range submatches("(?m)^\\| (`.*)", readFile(t, page)) {
			names, meaning, _ := strings.Cut(row, " | ")
			for _, name := range submatches("`(\\w+)`", names) {
				listed = append(listed, name)
				if page == english && strings.HasPrefix(meaning, "A notice:") != (problem.SeverityOf(name) == problem.Notice) {
					t.Errorf("%s: the meaning of %s must begin with \"A notice:\" if and only if it is declared as one", page, name)
				}
			}
		}
		checkProblemNames(t, page, listed, problem.Names())
	}
}

func TestConsoleKnowsTheDeclaredProblems(t *testing.T) {
	shown := slices.DeleteFunc(problem.Names(), func(name string) bool { return problem.SeverityOf(name) == problem.CommandNotice })
	checkProblemNames(t, "web/src/chinese/problems.ts", keysOf(t, "chinese/problems.ts", ""), shown)
	const page = "web/src/pages/problems.tsx"
	checkProblemNames(t, page, submatches(`(?m)^ +(?:\[|case )"(\w+)"`, readFile(t, page)), nil)
}

// The compiler checks a declared name, but would also accept a string literal in its place.
func TestProblemsAreNotNamedByLiterals(t *testing.T) {
	refusals := keysOf(t, "chinese/errors.ts", "") // errors of the admin API have the same type
	names := namesInSource(t, problemName, "agent", "cluster", "migration", "proxy", "recovery")
	for _, name := range names {
		if !slices.Contains(refusals, name) {
			t.Errorf("replace the literal %q with its declaration in internal/platform/problem", name)
		}
	}
	for _, name := range namesInSource(t, comparedProblemName, "admin", "agent", "cluster", "lab", "../cmd") {
		t.Errorf("compare with the declaration in internal/platform/problem instead of the literal %q", name)
	}
}

// comparedProblemName finds what a function literal compares with the name of its Problem parameter.
func comparedProblemName(n ast.Node) (names []ast.Expr) {
	f, ok := n.(*ast.FuncLit)
	if !ok || f.Type.Params.NumFields() != 1 || lastName(f.Type.Params.List[0].Type) != "Problem" {
		return nil
	}
	for n := range ast.Preorder(f.Body) {
		if e, ok := n.(*ast.BinaryExpr); ok && lastName(e.X) == "Name" {
			names = append(names, e.Y)
		}
	}
	return names
}

func checkProblemNames(t *testing.T, file string, listed, required []string) {
	t.Helper()
	declared := problem.Names()
	for _, name := range listed {
		if !slices.Contains(declared, name) {
			t.Errorf("%s has %s, which internal/platform/problem does not declare", file, name)
		}
	}
	for _, name := range required {
		if !slices.Contains(listed, name) {
			t.Errorf("add %s to %s", name, file)
		}
	}
}
