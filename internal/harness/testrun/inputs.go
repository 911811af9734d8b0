package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/install"
)

// inputKind says how the fingerprint of an input is taken.
type inputKind string

const (
	inputVariable inputKind = "variable" // an environment variable
	inputPath     inputKind = "path"     // the contents of a file in the tree, or the names in a directory
	inputPresence inputKind = "presence" // whether a directory is in the tree
	inputSource   inputKind = "source"   // all files below a directory of the tree, except the manual
	inputProgram  inputKind = "program"  // the size and time of an executable file outside the tree
	inputCommand  inputKind = "command"  // the file that a search of PATH finds for a name
	inputTree     inputKind = "tree"     // all files of the tree
)

// input is something that a job has used while it ran.
type input struct {
	Kind inputKind
	Name string
}

// fingerprint returns a text that changes when the input does.
func (r *runner) fingerprint(in input) string {
	switch in.Kind {
	case inputVariable:
		value, set := os.LookupEnv(in.Name)
		return hash(value, fmt.Sprint(set))
	case inputPath:
		return r.tree.entries[in.Name].content
	case inputPresence:
		return fmt.Sprint(r.tree.entries[in.Name].isDir)
	case inputSource:
		return r.tree.fingerprint(r.tree.source(in.Name))
	case inputProgram:
		if info, err := os.Stat(in.Name); err == nil {
			return fileStamp(info)
		}
		return ""
	case inputCommand:
		found, _ := exec.LookPath(in.Name)
		return found
	case inputTree:
		return r.tree.fingerprint(r.tree.names)
	}
	return "unknown kind"
}

// paths returns the paths in the tree that an input covers.
func (r *runner) paths(in input) []string {
	switch in.Kind {
	case inputPath:
		return []string{in.Name}
	case inputSource:
		return r.tree.source(in.Name)
	case inputTree:
		return r.tree.names
	}
	return nil
}

// incidentalVariables differ between runs without affecting a result. Instead of PATH, the programs that it finds are compared.
var incidentalVariables = []string{
	"PATH", "PWD", "OLDPWD", "TMPDIR", "GOGC",
	envProgram, "PHXSQL_TEST_PACKAGES", "PHXSQL_TEST_PROGRAMS", "PHXSQL_TEST_RECAP", "PHXSQL_TEST_REUSE",
}

// settingPrefixes begin the environment variables that are inputs of every job. The log of a test program lacks the
// variables that it reads before its tests begin, and those that its child processes read.
var settingPrefixes = []string{"PHXSQL_", "RAPID_", "MYSQL", "GO", "CGO_", "CI=", "HOME=", "XDG_CACHE_HOME=", "TZ=", "LANG=", "LC_"}

// runnerSources are the paths that decide how jobs run.
var runnerSources = []string{"internal/harness/testrun", "test/run"}

// settingFingerprint returns the fingerprint of the toolchain, this program, the environment and the user.
func (r *runner) settingFingerprint(ctx context.Context) (string, error) {
	toolchain, err := r.goOutput(ctx, nil, "env", "GOVERSION", "GOOS", "GOARCH", "GOAMD64", "GOEXPERIMENT", "GOFLAGS", "CGO_ENABLED", "CC")
	if err != nil {
		return "", err
	}
	parts := []string{string(toolchain), fmt.Sprint(os.Geteuid())}
	for _, top := range runnerSources {
		parts = append(parts, r.fingerprint(input{inputSource, top}))
	}
	for _, variable := range slices.Sorted(slices.Values(os.Environ())) {
		name, _, _ := strings.Cut(variable, "=")
		relevant := slices.ContainsFunc(settingPrefixes, func(prefix string) bool { return strings.HasPrefix(variable, prefix) })
		if relevant && !slices.Contains(incidentalVariables, name) {
			parts = append(parts, variable)
		}
	}
	return hash(parts...), nil
}

// engineFingerprint returns the fingerprint of the server and the plugins of the MySQL build that the tests use.
// A first download can take longer than a test waits for it, so it happens here, and shows its progress.
func engineFingerprint(ctx context.Context, progress io.Writer) (string, error) {
	engine, err := install.Ensure(ctx, install.Options{Progress: func(line string) { fmt.Fprintln(progress, line) }})
	if err != nil {
		return "", fmt.Errorf("find MySQL: %w", err)
	}
	pluginDir, err := engine.PluginDir(ctx)
	if err != nil {
		return "", fmt.Errorf("find MySQL's plugins: %w", err)
	}
	plugins, err := filepath.Glob(filepath.Join(pluginDir, "*.so"))
	if err != nil {
		return "", fmt.Errorf("list MySQL's plugins: %w", err)
	}
	parts := []string{engine.String()}
	for _, name := range append(plugins, engine.Server) {
		info, err := os.Stat(name)
		if err != nil {
			return "", fmt.Errorf("examine MySQL: %w", err)
		}
		parts = append(parts, name, fileStamp(info))
	}
	return hash(parts...), nil
}

// buildTools are programs that can read any file of the source tree.
var buildTools = []string{"go", "make", "git"}

// loggedInputs returns the inputs in the log that a test program writes with -test.testlogfile. Each line of the log
// has an operation and a name. Starting a program is logged as opening it. The directory dir is the initial one.
func (r *runner) loggedInputs(log, dir string) []input {
	var inputs []input
	for line := range strings.Lines(log) {
		operation, name, _ := strings.Cut(strings.TrimSuffix(line, "\n"), " ")
		absolute := name
		if !filepath.IsAbs(name) {
			absolute = filepath.Join(dir, name)
		}
		switch operation {
		case "chdir":
			dir = absolute
		case "getenv":
			inputs = append(inputs, variableInputs(name)...)
		case "open", "stat":
			inputs = append(inputs, r.fileInputs(filepath.Clean(absolute), operation == "open")...)
		}
	}
	return inputs
}

func variableInputs(name string) []input {
	if slices.Contains(incidentalVariables, name) {
		return nil
	}
	return []input{{inputVariable, name}}
}

// fileInputs returns the inputs that follow from opening or examining a file.
func (r *runner) fileInputs(absolute string, opened bool) []input {
	if name, ok := r.tree.relative(absolute); ok {
		if r.tree.entries[name].isDir && !opened {
			return []input{{inputPresence, name}}
		}
		if opened && isExecutable(absolute) {
			return []input{{inputPath, name}, {inputSource, "."}} // a script can read any file, like a build tool
		}
		return []input{{inputPath, name}}
	}
	if !isExecutable(absolute) || r.isTransient(absolute) {
		return nil
	}
	inputs := []input{{inputProgram, absolute}}
	if slices.Contains(filepath.SplitList(os.Getenv("PATH")), filepath.Dir(absolute)) {
		inputs = append(inputs, input{inputCommand, filepath.Base(absolute)})
	}
	if opened && slices.Contains(buildTools, filepath.Base(absolute)) {
		inputs = append(inputs, input{inputSource, "."})
	}
	return inputs
}

// isTransient reports whether a path belongs to a process, or is a program that was built for this run.
func (r *runner) isTransient(absolute string) bool {
	return slices.ContainsFunc([]string{"/proc", filepath.Join(r.root, "bin"), r.programs}, func(dir string) bool {
		return dir != "" && strings.HasPrefix(absolute, dir+"/")
	})
}

func isExecutable(name string) bool {
	info, err := os.Stat(name)
	return err == nil && info.Mode().IsRegular() && info.Mode()&0o111 != 0
}
