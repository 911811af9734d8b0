package mutants

import (
	"os"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/phxsql/phxsql/internal/harness/testenv"
)

var tinyModule = fstest.MapFS{
	"go.mod":   {Data: []byte("module tiny\n")},
	"limit.go": {Data: []byte("package tiny\n\nvar limit = 1\n")},
	"limit_test.go": {Data: []byte(`package tiny

import "testing"

func TestLimit(t *testing.T) {
	if limit > 2 {
		t.Fail()
	}
}

func TestBroken(t *testing.T) { t.Fail() }

func TestSkipped(t *testing.T) { t.Skip() }
`)},
}

func TestOnlyFailureCausedByMutantCounts(t *testing.T) {
	testenv.OnlyFull(t)
	testenv.NotShort(t) // builds programs
	root := t.TempDir()
	if err := os.CopyFS(root, tinyModule); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		test, limit string
		found       bool
		err         string
	}{
		{test: "TestLimit", limit: "3", found: true},
		{test: "TestLimit", limit: "2"},
		{test: "TestLimit", limit: "undeclared", err: "build failed"},
		{test: "TestBroken", limit: "3", err: "fails without the mutant"},
		{test: "TestSkipped", limit: "3", err: "missing or was skipped"},
	} {
		m := Mutant{Name: "limit", File: "limit.go", Old: "1", New: c.limit, Test: c.test}
		r, err := m.Find(t.Context(), root, t.TempDir(), 0, 0)
		if r.Found != c.found || (err == nil) != (c.err == "") || (err != nil && !strings.Contains(err.Error(), c.err)) {
			t.Errorf("%+v: found %v, error %v", c, r.Found, err)
		}
	}
}
