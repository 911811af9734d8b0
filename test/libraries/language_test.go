package libraries

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// language describes a directory of testdata.
type language struct {
	dir       string
	data      string            // the directory of testdata with its schema.sql and seed.sql
	toolchain fixture.Toolchain // installs its libraries, unless it has a command to prepare them
	prepare   string            // a shell command that fails if a tool or a library is missing
	run       string            // the shell command that starts the runner
}

// shop is the data of the languages whose programs run beside other writers.
const shop = "shop"

var languages = []language{
	{dir: "python", data: "python", toolchain: fixture.Python, run: "env/bin/python runner.py"},
	{dir: "java", data: "java", toolchain: fixture.Java, run: "java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -cp '.:lib/*' Runner"},
	{dir: "node", data: shop, toolchain: fixture.NodeJS, run: "node runner.mjs"},
	{dir: "go", data: shop, prepare: "go build -o runner .", run: "./runner"},
	{dir: "ruby", data: shop, prepare: "ruby -r active_record -r mysql2 -e ''", run: "ruby runner.rb"},
}

// selectedLanguages returns the languages that the flags select.
func selectedLanguages(t *testing.T) (selected []language) {
	for _, l := range languages {
		if matches(t, languagePattern, l.dir) {
			selected = append(selected, l)
		}
	}
	if len(selected) == 0 {
		t.Fatalf("no language matches %q", *languagePattern)
	}
	return selected
}

func (l language) path(file string) string { return filepath.Join("testdata", l.dir, file) }

// build returns a directory with the language's compiled programs and its libraries.
func (l language) build(t *testing.T) string {
	if l.prepare == "" {
		return l.toolchain.Build(t, l.path("."))
	}
	dir := fixture.TempDir(t)
	fixture.NoError(t, os.CopyFS(dir, os.DirFS(l.path("."))))
	cmd := exec.CommandContext(t.Context(), "sh", "-c", l.prepare)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", l.prepare, err, out)
	}
	return dir
}
