package libraries

import (
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// language describes a directory of testdata. Its shell commands run in a copy of that directory.
type language struct {
	dir       string
	version   string // prints the version of the tool on which the installed libraries depend
	manifest  string // the file that pins the libraries
	install   string // installs the libraries
	libraries string // the directory that install creates
	compile   string
	run       string // starts the runner
}

var languages = []language{
	{
		dir:       "python",
		version:   "python3 -c 'import sys; print(sys.executable, sys.version)'",
		manifest:  "requirements.txt",
		install:   "python3 -m venv env && env/bin/pip install -q --no-deps -r requirements.txt",
		libraries: "env",
		run:       "env/bin/python runner.py",
	},
	{
		dir:       "node",
		version:   "node --version",
		manifest:  "package-lock.json",
		install:   "npm ci --ignore-scripts --no-audit --no-fund",
		libraries: "node_modules",
		run:       "node runner.mjs",
	},
	{
		dir:       "java",
		version:   "javac --version",
		manifest:  "pom.xml",
		install:   "mvn -B -q dependency:copy-dependencies -DoutputDirectory=lib",
		libraries: "lib",
		compile:   "javac -J-XX:TieredStopAtLevel=1 -parameters -proc:none -cp 'lib/*' -d . $(find . -name '*.java')",
		run:       "java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -cp '.:lib/*' Runner",
	},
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
	dir := fixture.TempDir(t)
	fixture.NoError(t, os.CopyFS(dir, os.DirFS(l.path("."))))
	fixture.NoError(t, os.Symlink(filepath.Join(l.installed(t), l.libraries), filepath.Join(dir, l.libraries)))
	shell(t, dir, l.compile)
	return dir
}

// installed returns a directory of the user's cache in which the libraries have been installed.
func (l language) installed(t *testing.T) string {
	manifest, err := os.ReadFile(l.path(l.manifest))
	fixture.NoError(t, err)
	cache, err := os.UserCacheDir()
	fixture.NoError(t, err)
	cache = filepath.Join(cache, "phxsql", "libraries")
	key := sha256.Sum256(fmt.Appendln(manifest, l.install, shell(t, ".", l.version)))
	installed := filepath.Join(cache, fmt.Sprintf("%s-%x", l.dir, key[:8]))
	if exists(installed) {
		return installed
	}

	fixture.NoError(t, os.MkdirAll(cache, 0o750))
	work, err := os.MkdirTemp(cache, "installing-")
	fixture.NoError(t, err)
	defer os.RemoveAll(work)
	fixture.NoError(t, os.CopyFS(work, os.DirFS(l.path("."))))
	shell(t, work, l.install)
	err = os.Rename(work, installed)
	if !exists(installed) { // another process may have been faster
		t.Fatal(err)
	}
	return installed
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// shell runs a command in a directory, and returns its output.
func shell(t *testing.T, dir, command string) string {
	cmd := exec.CommandContext(t.Context(), "sh", "-c", command)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", command, err, out)
	}
	return string(out)
}
