package arch

import (
	"go/ast"
	"testing"
)

// Every loop over binlog.Events must check the error, which is the iterator's second value. Go lets
// a range statement omit that value, and the linter does not report the omission.
func TestBinlogEventErrorsAreNotIgnored(t *testing.T) {
	for dir, files := range sources(t, root+"/internal") {
		for _, f := range files {
			for n := range ast.Preorder(f) {
				if loop, ok := n.(*ast.RangeStmt); ok && callsEvents(loop.X) && (loop.Value == nil || isName(loop.Value, "_")) {
					t.Errorf("%s ignores the error of binlog.Events: check it, or use binlog.LeadingEvents", dir)
				}
			}
		}
	}
}

func callsEvents(x ast.Expr) bool {
	call, ok := x.(*ast.CallExpr)
	if !ok {
		return false
	}
	f, ok := call.Fun.(*ast.SelectorExpr)
	return ok && isName(f.X, "binlog") && f.Sel.Name == "Events"
}

func isName(x ast.Expr, name string) bool {
	id, ok := x.(*ast.Ident)
	return ok && id.Name == name
}
