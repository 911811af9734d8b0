package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
)

// event is one line of "go test -json", see "go doc test2json" and the build
// events of "go help buildjson".
type event struct {
	Action     string
	Package    string
	ImportPath string
	Test       string
	Output     string
	Elapsed    float64
	Key, Value string // set if the event reports a test attribute
}

// maxKept limits the buffered output of one test in bytes. The oldest output is dropped first.
const maxKept = 1 << 20

// noTestsWarning is what a test program prints if -run has matched nothing. After a parallel test, it counts as that
// test's output.
const noTestsWarning = "testing: warning: no tests to run\n"

// slowTest is a duration in seconds. A passing test that takes at least this long is printed, to
// show progress.
const slowTest = 5

// summary counts and prints the results of tests. It prints one line per package and the full output of each
// failure. It ends with an excerpt of each failure and the totals, so the end of the output shows what went wrong.
// If a failed test logs a line with "repeat with: " and a command, that line follows the totals.
//
// Tests that belong to another suite (see package testenv) are counted by their make target. Other skipped tests are
// grouped by reason. Subtests count, and a package that fails without a failing test counts as one failure.
type summary struct {
	w                       io.Writer
	show                    string // packages whose output is streamed
	strict                  bool   // an unexpectedly skipped test counts as failed
	partial                 bool   // the events cover only one test of the package, so its success is not printed
	unmatched               bool   // the current package has printed noTestsWarning
	passed, failed, skipped int
	reused                  int // how many of the passed tests have passed in an earlier run, and were not repeated
	skips                   skips
	otherSuites             map[string]int      // number of tests that belong to other suites, by the command that runs them
	output                  map[string][]string // by test
	kept                    map[string]int
	waited                  map[string]time.Duration // how long each test waited for other tests; see testenv.AttrWaited
	passes, failures        map[string]int           // by package
	repeats                 []string                 // the reproduction commands of failed tests
	recap                   []string                 // excerpts of the failures, printed at the end
}

func newSummary(w io.Writer, show string) *summary {
	return &summary{w: w, show: show, output: map[string][]string{}, kept: map[string]int{}, passes: map[string]int{},
		failures: map[string]int{}, otherSuites: map[string]int{}, waited: map[string]time.Duration{}}
}

// add adds the results of a finished job.
func (s *summary) add(job *summary) {
	s.passed += job.passed
	s.failed += job.failed
	s.skipped += job.skipped
	s.reused += job.reused
	for _, group := range job.skips {
		s.skips.addGroup(group)
	}
	for command, count := range job.otherSuites {
		s.otherSuites[command] += count
	}
	s.repeats = append(s.repeats, job.repeats...)
	s.recap = append(s.recap, job.recap...)
}

// line processes one line of input. It prints lines that are not test2json events, such as messages
// of the go command, unchanged.
func (s *summary) line(line string) {
	var e event
	if json.Unmarshal([]byte(line), &e) != nil || e.Action == "" {
		fmt.Fprint(s.w, line)
		return
	}
	s.event(e)
}

func (s *summary) event(e event) {
	key := e.Package + " " + e.Test
	switch e.Action {
	case "output":
		s.keep(key, e)
		s.unmatched = s.unmatched || e.Output == noTestsWarning
	case "attr":
		if d, err := time.ParseDuration(e.Value); err == nil && e.Key == testenv.AttrWaited {
			s.waited[key] = d
		}
	case "build-output":
		fmt.Fprint(s.w, e.Output)
	case "pass", "fail", "skip":
		if e.Test == "" {
			s.endPackage(e)
		} else {
			s.endTest(key, e)
		}
		delete(s.output, key)
		delete(s.kept, key)
	}
}

func (s *summary) keep(key string, e event) {
	if s.shown(e) {
		if !strings.HasPrefix(e.Output, "===") {
			fmt.Fprint(s.w, e.Output)
		}
	}
	s.output[key] = append(s.output[key], e.Output)
	s.kept[key] += len(e.Output)
	for s.kept[key] > maxKept {
		s.kept[key] -= len(s.output[key][0])
		s.output[key] = s.output[key][1:]
	}
}

// shown reports whether an event belongs to a test whose output is printed while the test runs.
func (s *summary) shown(e event) bool {
	return s.show != "" && strings.Contains(e.Package, s.show) && e.Test != ""
}

func (s *summary) endTest(key string, e event) {
	switch e.Action {
	case "pass":
		s.passed++
		s.passes[e.Package]++
		elapsed := e.Elapsed - s.waited[key].Seconds()
		if elapsed >= slowTest && !strings.Contains(e.Test, "/") && !s.shown(e) {
			fmt.Fprintf(s.w, "      %s %s %.1fs\n", path.Base(e.Package), e.Test, elapsed)
		}
	case "skip":
		s.skip(e, strings.Join(reasons(s.output[key]), ""))
	case "fail":
		s.failed++
		s.failures[e.Package]++
		s.noteRepeat(s.output[key])
		s.recap = append(s.recap, fmt.Sprintf("FAILED  %s %s\n%s", e.Package, e.Test, excerpt(reasons(s.output[key]))))
		if s.shown(e) {
			return
		}
		fmt.Fprintf(s.w, "FAIL  %s %s\n%s", e.Package, e.Test, strings.Join(s.output[key], ""))
	}
}

func (s *summary) skip(e event, reason string) {
	_, rest, other := strings.Cut(reason, testenv.OtherSuite)
	switch {
	case other:
		command, _, _ := strings.Cut(rest, "\n")
		s.otherSuites[command]++
	case s.strict:
		s.failed++
		s.recap = append(s.recap, fmt.Sprintf("FAILED  %s %s: unexpected skip\n%s", e.Package, e.Test, reason))
	default:
		s.skipped++
		s.skips.add(e.Package+" "+e.Test, reason)
	}
}

// repeatMark is the text that, in a test's output, introduces the command for reproducing the
// failure.
const repeatMark = "repeat with: "

// noteRepeat records the reproduction command in a failed test's output.
func (s *summary) noteRepeat(lines []string) {
	for _, l := range lines {
		if strings.Contains(l, repeatMark) {
			if _, text, ok := strings.Cut(l, ".go:"); ok { // "file.go:12: text"
				_, l, _ = strings.Cut(text, ": ")
			}
			s.repeats = append(s.repeats, strings.TrimSpace(l))
			return
		}
	}
}

// reasons returns a test's output without the lines that package testing adds.
func reasons(lines []string) []string {
	var out []string
	for _, l := range lines {
		if t := strings.TrimSpace(l); !strings.HasPrefix(t, "===") && !strings.HasPrefix(t, "---") {
			out = append(out, l)
		}
	}
	return out
}

func (s *summary) endPackage(e event) {
	switch e.Action {
	case "pass":
		if s.unmatched {
			// A -run pattern such as TestX/missing has started top-level tests, but matched none of
			// their subtests. Do not count those top-level tests as passed.
			s.passed -= s.passes[e.Package]
			s.unmatched = false
		}
		if !s.partial {
			fmt.Fprintf(s.w, "ok    %s %.1fs\n", e.Package, e.Elapsed)
		}
	case "fail":
		if s.failures[e.Package] == 0 { // no test failed, so the package failed to build, panicked, or timed out
			s.failed++
			fmt.Fprint(s.w, strings.Join(s.output[e.Package+" "], ""))
			s.recap = append(s.recap, fmt.Sprintf("FAILED  %s\n%s", e.Package, excerpt(s.output[e.Package+" "])))
		}
		s.unfinished(e.Package)
		fmt.Fprintf(s.w, "FAIL  %s %.1fs\n", e.Package, e.Elapsed)
	}
}

// unfinished writes the output of tests that never ended.
func (s *summary) unfinished(pkg string) {
	for key, lines := range s.output {
		if strings.HasPrefix(key, pkg+" ") && key != pkg+" " {
			fmt.Fprintf(s.w, "UNFINISHED  %s\n%s", key, strings.Join(lines, ""))
			s.recap = append(s.recap, "UNFINISHED  "+key+"\n"+excerpt(reasons(lines)))
		}
	}
}

// The summary shows an excerpt of each failed test's output: the first shortLines lines and the
// last shortLines lines. Each line is truncated to shortLine bytes.
const (
	shortLines = 12
	shortLine  = 300
)

func excerpt(lines []string) string {
	if len(lines) == 0 {
		return ""
	}
	var b strings.Builder
	lines = strings.SplitAfter(strings.TrimSuffix(strings.Join(lines, ""), "\n")+"\n", "\n") // split again, because an event may contain only part of a line
	lines = lines[:len(lines)-1]
	for i, l := range lines {
		switch {
		case i >= shortLines && i < len(lines)-shortLines:
			if i == shortLines {
				fmt.Fprintf(&b, "    ... %d more lines above\n", len(lines)-2*shortLines)
			}
		case len(l) > shortLine:
			b.WriteString(strings.ToValidUTF8(l[:shortLine], "") + " ...\n")
		default:
			b.WriteString(l)
		}
	}
	return b.String()
}

// appendRecap appends the excerpts of the failures to a file, so that a script that runs several
// suites can print them again at its end. It does nothing if the name is empty.
func (s *summary) appendRecap(name string) error {
	if name == "" {
		return nil
	}
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return fmt.Errorf("save the failures: %w", err)
	}
	_, err = f.WriteString(strings.Join(s.recap, ""))
	return errors.Join(err, f.Close())
}

// finish writes the final summary and reports whether the run succeeded.
func (s *summary) finish() bool {
	if s.passed+s.failed == 0 {
		fmt.Fprintln(s.w, "no test has run")
	}
	for _, command := range slices.Sorted(maps.Keys(s.otherSuites)) {
		fmt.Fprintf(s.w, "left to '%s': %d\n", command, s.otherSuites[command])
	}
	if s.reused > 0 {
		fmt.Fprintf(s.w, "not repeated, because they have passed with the same inputs: %d\n", s.reused)
	}
	fmt.Fprint(s.w, s.skips.String(), strings.Join(s.recap, ""))
	fmt.Fprintf(s.w, "%d passed, %d failed, %d skipped", s.passed, s.failed, s.skipped)
	if len(s.repeats) > 0 {
		fmt.Fprintf(s.w, "; %s", s.repeats[0])
	}
	if n := len(s.repeats) - 1; n > 0 {
		fmt.Fprintf(s.w, " (and %d more, see above)", n)
	}
	fmt.Fprintln(s.w)
	return s.failed == 0 && s.passed > 0
}
