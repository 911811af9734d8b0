package arch

import (
	"go/ast"
	"testing"
)

// mostMethods is how many methods a type may have: one with more has more than one job.
const mostMethods = 40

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
		if n > mostMethods {
			t.Errorf("%s has %d methods, the limit is %d: find the part of it that is a type of its own", name, n, mostMethods)
		}
	}
}
