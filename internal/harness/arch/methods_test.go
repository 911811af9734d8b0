package arch

import (
	"go/ast"
	"testing"
)

// maxMethods limits the methods of a type. A type with more has too many responsibilities.
const maxMethods = 40

func TestTypesHaveFewMethods(t *testing.T) {
	count := map[string]int{}
	for dir, files := range sources(t, root) {
		for _, f := range files {
			for _, d := range f.Decls {
				if f, ok := d.(*ast.FuncDecl); ok && f.Recv != nil {
					count[dir+"."+receiver(f)]++
				}
			}
		}
	}
	for name, n := range count {
		if n > maxMethods {
			t.Errorf("%s has %d methods, the limit is %d: extract a part of it into a separate type", name, n, maxMethods)
		}
	}
}
