package console

import (
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/admin/config"
)

const repository = "../../.."

// The console falls back to the server's English text, so nothing else reveals a missing translation.
func TestEveryNameThatNodesSendHasChineseText(t *testing.T) {
	problems := keysOf(t, "chinese/problems.ts", "")
	all := slices.Concat(problems, keysOf(t, "chinese/errors.ts", ""))
	kinds := constantsOf(t, "admin/events", "Kind")
	for _, c := range []struct {
		where      string
		have, want []string
	}{
		{"chinese/settings.ts", keysOf(t, "chinese/settings.ts", ""), config.SharedKeys()},
		{"chinese/events.ts", keysOf(t, "chinese/events.ts", ""), kinds},
		{"chinese/problems.ts or chinese/errors.ts", all, namesInSource(t, problemName, "agent", "cluster", "proxy", "recovery/backup")},
		{"chinese/errors.ts", all, namesInSource(t, errorName, behindConsoleRoutes...)},
		{"messages.ts, group event", keysOf(t, "messages.ts", "event"), kinds},
		{"messages.ts, group cause", keysOf(t, "messages.ts", "cause"), constantsOf(t, "admin/events", "Cause")},
		{"messages.ts, group state", keysOf(t, "messages.ts", "state"), constantsOf(t, "admin/api", "State")},
		{"messages.ts, group login", keysOf(t, "messages.ts", "login"), constantsOf(t, "proxy/logins.go", "Cause")},
		{"messages.ts, group masterReadCause", keysOf(t, "messages.ts", "masterReadCause"), constantsOf(t, "proxy/placement", "Reason")},
		{"messages.ts, group masterReadRemedy", keysOf(t, "messages.ts", "masterReadRemedy"), constantsOf(t, "proxy/placement", "Reason")},
		{"messages.ts, group portState", keysOf(t, "messages.ts", "portState"), constantsOf(t, "admin/api", "PortState")},
	} {
		if len(c.want) == 0 {
			t.Errorf("found no names for %s", c.where)
		}
		for _, name := range c.want {
			if !slices.Contains(c.have, name) {
				t.Errorf("add %s to web/src/%s, and run 'make console'", name, c.where)
			}
		}
	}
}

// behindConsoleRoutes lists the code whose errors the console can receive.
var behindConsoleRoutes = []string{
	"admin/console", "cluster/insight/activity", "cluster/insight/tables", "cluster/clients/rules", "cluster/clients/sessions",
	"cluster/failover/control/switchover.go", "cluster/settings/settings.go", "cluster/members/membership/access.go", "recovery/undo", "recovery/backup",
}

// keysOf returns the keys of the table in a file of the console, or of one group of terms in it.
func keysOf(t *testing.T, file, group string) []string {
	text, indent := readFile(t, "web/src/"+file), "  "
	if group != "" {
		_, text, _ = strings.Cut(text, "\n  "+group+": {\n")
		text, _, _ = strings.Cut(text, "\n  },")
		indent += indent
	}
	return submatches(`(?m)^`+indent+`"?([\w.]+)"?:`, text)
}

// constantsOf returns the values of a package's string constants of one type.
func constantsOf(t *testing.T, dir, typeName string) []string {
	return namesInSource(t, func(n ast.Node) []ast.Expr {
		if spec, ok := n.(*ast.ValueSpec); ok && lastName(spec.Type) == typeName {
			return spec.Values
		}
		return nil
	}, dir)
}

// problemName finds the names in a literal of a Problem, or of a slice of them.
func problemName(n ast.Node) (names []ast.Expr) {
	literal, ok := n.(*ast.CompositeLit)
	if !ok || lastName(literal.Type) != "Problem" {
		return nil
	}
	ast.Inspect(literal, func(n ast.Node) bool {
		if field, ok := n.(*ast.KeyValueExpr); ok && lastName(field.Key) == "Name" {
			names = append(names, field.Value)
		}
		return true
	})
	return names
}

// errorName finds the name in a call that makes an error of the admin API.
func errorName(n ast.Node) []ast.Expr {
	constructors := []string{"BadRequest", "NotFound", "Refused", "Unauthenticated", "Unavailable"}
	if call, ok := n.(*ast.CallExpr); ok && len(call.Args) == 3 && slices.Contains(constructors, lastName(call.Fun)) {
		return call.Args[:1]
	}
	return nil
}

// lastName returns an identifier without its package, or that of the elements of a slice type.
func lastName(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.Ident:
		return e.Name
	case *ast.SelectorExpr:
		return e.Sel.Name
	case *ast.ArrayType:
		return lastName(e.Elt)
	}
	return ""
}

// namesInSource returns the string literals that find selects in the given files and trees below
// "internal", without their tests.
func namesInSource(t *testing.T, find func(ast.Node) []ast.Expr, paths ...string) (names []string) {
	collect := func(n ast.Node) bool {
		for _, e := range find(n) {
			if literal, ok := e.(*ast.BasicLit); ok && literal.Kind == token.STRING {
				name, _ := strconv.Unquote(literal.Value)
				names = append(names, name)
			}
		}
		return true
	}
	for _, root := range paths {
		err := filepath.WalkDir(filepath.Join(repository, "internal", root), func(path string, _ os.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
				return err
			}
			file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
			if err == nil {
				ast.Inspect(file, collect)
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func submatches(pattern, text string) (found []string) {
	for _, m := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
		found = append(found, m[1])
	}
	return found
}

func readFile(t *testing.T, path string) string {
	text, err := os.ReadFile(filepath.Join(repository, path))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
