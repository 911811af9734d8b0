package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// module is a small Go module with the layout of this one. Each of its tests appends its name to a journal outside the
// module, so the journal shows what has run regardless of what the runner prints.
type module struct {
	t       *testing.T
	options options
	outside string // a directory whose files, unless they are programs, are no inputs
	mysql   string
}

func newModule(t *testing.T) *module {
	m := &module{t: t, outside: t.TempDir(), mysql: "first build"}
	m.options = options{root: t.TempDir(), goCommand: "go", processors: 2, clusters: 2, reuse: true}
	m.options.engine = func(context.Context, io.Writer) (string, error) { return m.mysql, nil }
	m.write("go.mod", "module example.test/m\n\ngo 1.27\n")
	m.write("cmd/phxsql/main.go", "package main\n\nimport \"example.test/m/internal/proxy\"\n\nfunc main() { println(proxy.Port) }\n")
	m.write("internal/proxy/proxy.go", "package proxy\n\nconst Port = 3306\n")
	m.write("pages/first.md", "The first page.\n")
	m.write("pages/second.md", "The second page.\n")
	return m
}

func (m *module) write(name, text string) {
	m.t.Helper()
	if !filepath.IsAbs(name) {
		name = filepath.Join(m.options.root, name)
	}
	if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
		m.t.Fatal(err)
	}
	if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
		m.t.Fatal(err)
	}
}

func (m *module) writeScript(name, text string) {
	m.t.Helper()
	m.write(name, "#!/bin/sh\n"+text+"\n")
	if err := os.Chmod(name, 0o755); err != nil {
		m.t.Fatal(err)
	}
}

const testSource = `package %[1]s

import (
	"os"
	"os/exec"
	"testing"
)

var _ = exec.Command

func Test%[2]s(t *testing.T) {
	%[4]s
	journal, err := os.OpenFile(%[3]q, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		t.Fatal(err)
	}
	journal.WriteString("%[2]s\n")
	journal.Close()
	%[5]s
}
`

// addTest adds a test with the given statements to the package in a directory.
func (m *module) addTest(dir, name, body string) {
	m.t.Helper()
	first := ""
	if rest, ok := strings.CutPrefix(body, onlyFull); ok {
		first, body = onlyFull, rest
	}
	text := fmt.Sprintf(testSource, filepath.Base(dir), name, filepath.Join(m.outside, "journal"), first, body)
	m.write(filepath.Join(dir, strings.ToLower(name)+"_test.go"), text)
}

const onlyFull = "testenv.OnlyFull(t)\n"

// run runs suites, and returns the sorted names of the tests that have run.
func (m *module) run(suite string, flags ...string) (ran string, passed bool, output string) {
	m.t.Helper()
	var out strings.Builder
	passed, err := runSuites(m.t.Context(), m.options, &out, strings.Split(suite, ","), flags)
	if err != nil {
		m.t.Fatalf("%v\n%s", err, &out)
	}
	return m.takeJournal(), passed, out.String()
}

func (m *module) takeJournal() string {
	journal := filepath.Join(m.outside, "journal")
	text, _ := os.ReadFile(journal)
	os.Remove(journal)
	return strings.Join(slices.Sorted(strings.FieldsSeq(string(text))), " ")
}

// expect runs all tests, and checks which have run and whether the suite has passed.
func (m *module) expect(situation, want string, wantPassed bool) (output string) {
	m.t.Helper()
	ran, passed, output := m.run("all")
	if ran != want || passed != wantPassed {
		m.t.Errorf("%s: ran %q, want %q; passed %v, want %v\n%s", situation, ran, want, passed, wantPassed, output)
	}
	return output
}
