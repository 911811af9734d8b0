package mysqlsuite

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// Test is one test of the suite.
type Test struct {
	Name string // such as "main.func_math" or "json.json_agg"

	file    string
	size    int64
	scripts *scripts
}

// Tests lists all tests of a downloaded suite. The shortest tests come first, so that an
// interrupted run covers as many tests as possible.
func Tests(dir string) ([]Test, error) {
	files, err := filepath.Glob(filepath.Join(dir, "t/*.test"))
	if err != nil {
		return nil, err
	}
	more, err := filepath.Glob(filepath.Join(dir, "suite/*/t/*.test"))
	if err != nil {
		return nil, err
	}
	if len(files) == 0 {
		return nil, fmt.Errorf("list tests in %s: no tests found", dir)
	}
	all := &scripts{dir: dir, read: map[string]script{}}
	var tests []Test
	for _, f := range append(files, more...) {
		group := "main"
		if folder := filepath.Dir(filepath.Dir(f)); folder != filepath.Clean(dir) {
			group = filepath.Base(folder)
		}
		info, err := os.Stat(f)
		if err != nil {
			return nil, err
		}
		tests = append(tests, Test{Name: group + "." + strings.TrimSuffix(filepath.Base(f), ".test"), file: f, size: info.Size(), scripts: all})
	}
	slices.SortStableFunc(tests, func(a, b Test) int { return cmp.Compare(a.size, b.size) })
	return tests, nil
}

type requirement struct {
	pattern *regexp.Regexp
	reason  string
}

// requirements are test prerequisites that an already running server cannot meet. Each requirement
// has a pattern, which is matched against the test's file and all files that the test includes.
var requirements = []requirement{
	{regexp.MustCompile(`have_debug(_sync)?\.inc|debug_sync\s*=|(global|session)\s+debug\s*=`), "needs a debug build"},
	{regexp.MustCompile(`(restart|start|shutdown|kill)_mysqld|expect_crash\.inc|force_restart\.inc|shutdown_server|(?m)^\s*(shutdown|restart)\s*;`),
		"restarts its server"},
	{regexp.MustCompile(`include/(rpl|group_replication|ndb)[/_]|master-slave\.inc|` +
		`(change|start|reset|stop) (replication|replica|master|slave|binary logs)|clone instance`),
		"sets up replication"},
	{regexp.MustCompile(`have_\w*plugin\w*\.inc|have_\w*component\w*\.inc|install (plugin|component)|soname`), "installs plugins"},
	{regexp.MustCompile(`engine\s*=?\s*'?(federated|ndb|ndbcluster)\b|have_ndb`), "uses another server"},
	{regexp.MustCompile(`(?m)^\s*(--\s*)?(exec|execw|exec_in_background|system|perl)\b`), "runs programs beside the server"},
	{regexp.MustCompile(`@@(global\.)?(datadir|innodb_data_home_dir|secure_file_priv|basedir|tmpdir)|mysqld_datadir|` +
		`into (out|dump)file|load_file\s*\(|load (data|xml)( low_priority| concurrent)? infile|data directory|add datafile`),
		"uses files of the server's machine"},
	{regexp.MustCompile(`set\s+(@@)?(global|persist|persist_only)\b|,\s*(@@)?(global|persist)[. ]\s*\w+\s*=|@@(global|persist|persist_only)\.\w+\s*:?=`),
		"changes options of the server"},
	{regexp.MustCompile(`big_test\.inc`), "is marked as a big test"},
}

// options are the suffixes of the option and script files that can accompany a test. If a test has
// one of these files, mysql-test-run starts a dedicated server for the test.
var options = []string{"-master.opt", "-slave.opt", "-client.opt", "-master.sh", "-slave.sh", ".cnf"}

// SkipReason returns the reason why a test cannot run on an already running server, or "" if the test
// can run there.
func (t Test) SkipReason() (string, error) {
	for _, ending := range options {
		if _, err := os.Stat(strings.TrimSuffix(t.file, ".test") + ending); err == nil {
			return "needs options of its own", nil
		}
	}
	need, err := t.scripts.need(t.file, map[string]bool{})
	if err != nil || need == len(requirements) {
		return "", err
	}
	return requirements[need].reason, nil
}

// scripts caches the parsed files of a suite.
type scripts struct {
	dir  string
	read map[string]script
}

// script describes one parsed test file: the first requirement that the file itself has, and the
// files that it includes.
type script struct {
	need     int // index into requirements, or len(requirements) if the file has no requirement
	includes []string
}

var (
	includes = regexp.MustCompile(`(?m)^\s*(?:--\s*)?source\s+([^\s;$]+\.\w+)`)
	comments = regexp.MustCompile(`(?m)^\s*#.*$`)
)

// onFailure lists helper scripts that include other files only when a test fails. A passing test
// never runs those other files, so the search for a test's requirements skips these scripts.
var onFailure = []string{
	"wait_condition.inc", "wait_condition_or_abort.inc", "wait_until_disconnected.inc", "wait_until_connected_again.inc", "assert.inc",
	"disable_hypergraph.inc",
}

// need returns the index of the first pattern in requirements that matches a test file, or any file
// that it includes. It returns len(requirements) if none matches. It does not follow a "source"
// command whose file name is given by a variable.
func (s *scripts) need(file string, seen map[string]bool) (int, error) {
	if seen[file] {
		return len(requirements), nil
	}
	seen[file] = true
	own, ok := s.read[file]
	if !ok {
		b, err := os.ReadFile(file)
		if err != nil {
			return 0, err
		}
		own = s.parse(file, string(b))
		s.read[file] = own
	}
	first := own.need
	for _, f := range own.includes {
		if slices.Contains(onFailure, filepath.Base(f)) {
			continue
		}
		n, err := s.need(f, seen)
		if err != nil {
			return 0, err
		}
		first = min(first, n)
	}
	return first, nil
}

func (s *scripts) parse(file, text string) script {
	text = comments.ReplaceAllString(text, "")
	lower := strings.ToLower(text)
	one := script{need: slices.IndexFunc(requirements, func(n requirement) bool { return n.pattern.MatchString(lower) })}
	if one.need < 0 {
		one.need = len(requirements)
	}
	for _, m := range includes.FindAllStringSubmatch(text, -1) {
		for _, base := range []string{s.dir, filepath.Dir(file)} {
			f := filepath.Join(base, m[1])
			if _, err := os.Stat(f); err == nil {
				one.includes = append(one.includes, f)
				break
			}
		}
	}
	return one
}
