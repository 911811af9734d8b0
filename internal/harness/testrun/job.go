package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
)

// envProgram is the environment variable that gives the end-to-end tests the path of the program phxsql.
const envProgram = "PHXSQL_TEST_PROGRAM"

// outputDelay limits the wait for a test program's output after its end, in case a child process keeps the pipe open.
const outputDelay = time.Minute

// job is one run of a test program.
type job struct {
	suite   suite
	pkg     *testPackage
	test    string   // the only test that an end-to-end job runs
	product *program // the program that an end-to-end job tests
	args    []string

	lane      lane
	weight    int
	exclusive bool
}

// label is the name of the job's package in the output.
func (j *job) label() string {
	if j.suite.race {
		return j.pkg.importPath + " (race)"
	}
	return j.pkg.importPath
}

func (j *job) name() string { return strings.TrimSpace(j.label() + " " + j.test) }

func (j *job) programs() []*program {
	if j.product == nil {
		return []*program{j.pkg.program}
	}
	return []*program{j.product, j.pkg.program}
}

func (r *runner) key(j *job) recordKey {
	parts := []string{r.setting, r.tree.fingerprint(j.pkg.data), hash(j.suite.env...)}
	for _, p := range j.programs() {
		parts = append(parts, p.key)
	}
	if !j.suite.short {
		parts = append(parts, r.mysql)
	}
	// The number of parallel clusters depends on the memory that happens to be free.
	args := slices.DeleteFunc(slices.Clone(j.args), func(arg string) bool { return strings.HasPrefix(arg, "-test.parallel=") })
	return recordKey{subject: j.pkg.importPath + " " + j.test, inputs: hash(append(parts, args...)...)}
}

// runJob runs a job, prints its results, and records it if it has passed without an unexpected skip.
func (r *runner) runJob(ctx context.Context, j *job, t tools, scratch string) *summary {
	show := ""
	if r.long {
		show = "/test/e2e" // the long scenarios log measurements
	}
	s := newSummary(r.out, show)
	s.strict = r.strict
	s.partial = j.test != ""
	key := r.key(j)
	log := filepath.Join(scratch, key.inputs+".log")
	defer os.Remove(log)

	err := r.records.forget(key)
	for _, p := range j.programs() {
		<-p.linked
		err = errors.Join(err, p.err)
	}
	began := time.Now()
	if err == nil {
		err = r.convert(ctx, j, r.command(ctx, j, t, log), t.converter, s)
	}
	if ctx.Err() != nil {
		return s
	}
	if s.failures[j.label()] > 0 {
		err = errors.Join(err, r.records.forgetSubject(key))
	}
	end := event{Action: "pass", Package: j.label(), Elapsed: time.Since(began).Seconds()}
	if err != nil {
		s.event(event{Action: "output", Package: j.label(), Output: fmt.Sprintf("%s: %v\n", j.name(), err)})
		end.Action = "fail"
	}
	s.event(end)
	if s.failed+s.skipped == 0 {
		r.recordJob(j, s, log)
	}
	return s
}

func (r *runner) command(ctx context.Context, j *job, t tools, log string) *exec.Cmd {
	args := append([]string{j.pkg.program.path, "-test.testlogfile=" + log}, j.args...)
	if j.lane == idleLane {
		args = append([]string{filepath.Join(r.root, "test", "idle")}, args...)
	}
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Dir = filepath.Join(r.root, j.pkg.dir)
	cmd.Env = slices.Concat(cmd.Environ(), j.suite.env, []string{"PATH=" + t.bin + ":" + os.Getenv("PATH")})
	if j.product != nil {
		cmd.Env = append(cmd.Env, envProgram+"="+j.product.path)
	}
	if j.suite.race {
		cmd.Env = append(cmd.Env, "GORACE=atexit_sleep_ms=0")
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	cmd.WaitDelay = outputDelay
	return cmd
}

// convert runs a test program, and gives its output to a summary as events. It omits the package's result, which
// follows from the returned error, and all events after an interruption.
func (r *runner) convert(ctx context.Context, j *job, test *exec.Cmd, converter string, s *summary) error {
	text, sink := io.Pipe()
	test.Stdout, test.Stderr = sink, sink
	conversion := exec.Command(converter, "-t", "-p", j.label())
	conversion.Stdin = text
	events, err := conversion.StdoutPipe()
	if err != nil {
		return err
	}
	if err := conversion.Start(); err != nil {
		return err
	}
	result := make(chan error)
	go func() {
		err := r.runProcess(ctx, test, j.name())
		_ = sink.Close()
		result <- err
	}()
	for lines := bufio.NewReader(events); ; {
		line, err := lines.ReadString('\n')
		if ctx.Err() == nil && !isPackageResult(line) {
			s.line(line)
		}
		if err != nil {
			break
		}
	}
	_ = text.Close() // the test program must not block if the converter has failed
	return errors.Join(<-result, conversion.Wait())
}

func isPackageResult(line string) bool {
	var e event
	err := json.Unmarshal([]byte(line), &e)
	return err == nil && e.Test == "" && slices.Contains([]string{"pass", "fail", "skip"}, e.Action)
}

func (r *runner) recordJob(j *job, s *summary, log string) {
	text, err := os.ReadFile(log)
	if err != nil {
		return // TestMain has not run the tests, so the inputs are unknown
	}
	inputs := r.loggedInputs(string(text), filepath.Join(r.root, j.pkg.dir))
	inputs = append(inputs, j.pkg.earlyInputs...)
	paths := j.pkg.data
	for _, p := range j.programs() {
		paths = slices.Concat(paths, p.sources)
	}
	r.recordPass(r.key(j), pass{Passed: s.passed, OtherSuites: s.otherSuites}, paths, inputs)
}
