package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/testenv"
)

const runProduct = `if err := exec.Command(os.Getenv("PHXSQL_TEST_PROGRAM")).Run(); err != nil { t.Fatal(err) }` + "\n"

func TestSecondRunRepeatsOnlyWhatHasChanged(t *testing.T) {
	testenv.OnlyLong(t)
	testenv.NotShort(t)
	m := newModule(t)
	client := filepath.Join(m.outside, "client")
	m.writeScript(client, "true")
	t.Setenv("PATH", m.outside+":"+os.Getenv("PATH"))
	m.write("internal/wal/testdata/log", "first")
	m.addTest("internal/proxy", "Proxy", "")
	m.addTest("internal/wal", "Log", `os.Getenv("LOG_SIZE")`)
	m.addTest("internal/manual", "Manual", `os.ReadDir("../../pages"); os.ReadFile("../../pages/first.md"); os.Stat("../../NOTICE.md")`)
	m.addTest("internal/arch", "Source", `exec.Command("go", "version").Run()`)
	m.addTest("test/e2e/cluster", "Failover", runProduct+`exec.Command("client").Run()`)
	m.addTest("test/e2e/cluster", "Recipe", runProduct+`os.ReadFile("../../../pages/second.md")`)

	const all = "Failover Log Manual Proxy Recipe Source"
	m.expect("the first run", all, true)
	output := m.expect("no change", "", true)
	for _, want := range []string{"reused  example.test/m/internal/wal\n", "reused  example.test/m/test/e2e/cluster TestRecipe\n", "\n6 passed"} {
		if !strings.Contains(output, want) {
			t.Errorf("the output lacks %q:\n%s", want, output)
		}
	}
	for _, c := range []struct{ file, text, want string }{
		{"pages/first.md", "Another text.", "Manual"},
		{"pages/second.md", "Another text.", "Recipe"},
		{"pages/second.md", "Another text.", ""}, // only its time is new
		{"pages/third.md", "A new page.", "Manual"},
		{"NOTICE.md", "A file that was missing.", "Manual"},
		{"README.md", "A file that no test reads.", ""},
		{"dist/package", "A generated file.", ""},
		{"Makefile", "build:", "Source"},
		{"internal/wal/testdata/log", "second", "Log Source"},
		{"internal/proxy/proxy.go", "package proxy\n\nconst Port = 3307\n", "Failover Proxy Recipe Source"},
		{"internal/proxy/more_test.go", "package proxy\n", "Proxy Source"},
		{"internal/proxy/more.go", "package proxy\n", "Failover Proxy Recipe Source"},
		{"test/e2e/cluster/more_test.go", "package cluster\n", "Failover Recipe Source"},
		{"go.mod", "module example.test/m\n\ngo 1.25\n", all},
	} {
		m.write(c.file, c.text)
		m.expect("a change of "+c.file, c.want, true)
	}
	m.writeScript(client, "true # another release")
	m.expect("another client program", "Failover", true)
	other := t.TempDir()
	t.Setenv("PATH", other+":"+os.Getenv("PATH"))
	m.expect("a PATH that finds the same programs", "", true)
	m.writeScript(filepath.Join(other, "client"), "true")
	m.expect("a PATH that finds another client program", "Failover", true)
	t.Setenv("LOG_SIZE", "1")
	m.expect("a variable that one test reads", "Log", true)
	t.Setenv("PHXSQL_TEST_ENCRYPTION", "another value")
	m.expect("a variable that any test can read at its start", all, true)
	m.mysql = "second build"
	m.expect("another MySQL build", all, true)
	m.options.reuse = false
	m.expect("a run that trusts no record", all, true)
}

func TestInputsBeforeTheFirstTestCount(t *testing.T) {
	testenv.OnlyFull(t)
	testenv.NotShort(t)
	m := newModule(t)
	for name, source := range map[string]string{
		"Initializer": `import "os"; var _, _ = os.ReadFile("../pages/first.md")`,
		"Setup":       `import ("os"; "testing"); func TestMain(m *testing.M) { os.ReadFile("../pages/first.md"); m.Run() }`,
		"Variable":    `import "os"; func init() { os.Getenv("LOG_SIZE") }`,
		"Lazy":        `import "os"; var _ = func() { os.ReadFile("../pages/first.md") }`,
	} {
		dir := strings.ToLower(name)
		m.addTest(dir, name, "")
		m.write(dir+"/early_test.go", "package "+dir+"\n"+source)
	}
	m.expect("the first run", "Initializer Lazy Setup Variable", true)
	m.write("pages/first.md", "Another text.")
	m.expect("a change of the page", "Initializer Setup", true)
	t.Setenv("LOG_SIZE", "1")
	m.expect("a change of the variable", "Variable", true)
}

func TestOnlyCompletePassesAreRecorded(t *testing.T) {
	testenv.OnlyFull(t)
	testenv.NotShort(t)
	m := newModule(t)
	fault := filepath.Join(m.outside, "fault")
	page := filepath.Join(m.options.root, "pages/first.md")
	m.addTest("test/e2e/cluster", "Stable", "")
	m.addTest("test/e2e/cluster", "Unstable", fmt.Sprintf(`
		os.ReadFile(%[2]q)
		switch fault, _ := os.ReadFile(%[1]q); string(fault) {
		case "fail":
			t.Fail()
		case "skip":
			t.Skip("needs root")
		case "exit":
			os.Exit(0)
		case "kill":
			self, _ := os.FindProcess(os.Getpid())
			self.Kill()
			select {}
		case "edit":
			os.WriteFile(%[2]q, []byte("Edited during the run."), 0o644)
		}`, fault, page))
	m.expect("the first run", "Stable Unstable", true)

	m.write(fault, "fail")
	m.options.reuse = false
	m.expect("a failure after a pass with the same inputs", "Stable Unstable", false)
	m.options.reuse = true
	m.expect("after that failure", "Unstable", false)
	m.write(fault, "")
	m.expect("after the repair", "Unstable", true)
	m.write(fault, "fail")
	m.run("basic", "-run", "Unstable", "-count=2")
	m.expect("after a failure with other flags", "Unstable", false)
	for _, name := range []string{"exit", "kill", "skip", "edit"} {
		m.write(fault, name)
		m.expect(name, "Unstable", name == "skip" || name == "edit")
	}
	m.write(fault, "")
	m.write(page, "The first page.\n")
	m.expect("after an edit during the run was undone", "Unstable", true)
	m.expect("after a pass", "", true)

	records, _ := filepath.Glob(filepath.Join(m.options.root, recordDir, "*", "*"))
	for _, record := range records {
		if err := os.Truncate(record, 10); err != nil {
			t.Fatal(err)
		}
	}
	m.expect("incomplete records", "Stable Unstable", true)

	m.write("cmd/phxsql/main.go", "package main\n\nfunc main() { undefined() }\n")
	if output := m.expect("a program that does not build", "", false); !strings.Contains(output, "undefined: undefined") {
		t.Errorf("the output lacks the compiler's message:\n%s", output)
	}
}

func TestStepIsRepeatedUntilItPassesAndAfterAChange(t *testing.T) {
	testenv.OnlyFull(t)
	testenv.NotShort(t)
	m := newModule(t)
	script := filepath.Join(m.outside, "step")
	m.writeScript(script, fmt.Sprintf("echo Step >>%[1]s/journal; [ -e %[1]s/repaired ]", m.outside))
	m.write("web/page.ts", "first")
	for _, c := range []struct {
		file, text  string
		ran, passed bool
	}{
		{"web/page.ts", "first", true, false},
		{"web/page.ts", "first", true, false},
		{filepath.Join(m.outside, "repaired"), "", true, true},
		{"pages/first.md", "Another text.", false, true},
		{"web/README.md", "Another text.", false, true},
		{"web/page.ts", "second", true, true},
		{"internal/proxy/proxy.go", "package proxy\n\nconst Port = 3307\n", true, true},
	} {
		m.write(c.file, c.text)
		var out strings.Builder
		passed, err := runStep(t.Context(), m.options, &out, []string{"web"}, []string{script})
		ran := m.takeJournal() != ""
		if err != nil || passed != c.passed || ran != c.ran || ran == strings.HasPrefix(out.String(), "reused") {
			t.Errorf("after a change of %s: ran %v, passed %v, error %v, output %q", c.file, ran, passed, err, &out)
		}
	}
}
