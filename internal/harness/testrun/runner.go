package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"
)

// options are the settings of a run; main describes those that are flags.
type options struct {
	root       string // the module's directory
	goCommand  string
	packages   string
	processors int
	clusters   int
	programs   string
	reuse      bool
	strict     bool
	long       bool // the long suite is running; see package testenv
	recap      string
	stopLimit  time.Duration // how long an interrupted process may take to exit
	// engine returns the fingerprint of the MySQL build, which it downloads if necessary.
	engine func(ctx context.Context, progress io.Writer) (string, error)
}

// runner holds what all jobs of a run share.
type runner struct {
	options
	out     io.Writer
	tree    *tree
	records records
	setting string // see settingFingerprint
	mysql   string // the fingerprint of the MySQL build; empty if no job needs one

	mu    sync.Mutex
	total *summary
}

func newRunner(ctx context.Context, opt options, out io.Writer) (*runner, error) {
	root, err := filepath.Abs(opt.root)
	if err == nil {
		root, err = filepath.EvalSymlinks(root)
	}
	if err != nil {
		return nil, fmt.Errorf("find the module: %w", err)
	}
	opt.root = root
	r := &runner{options: opt, out: &lockedWriter{w: out}, records: records{dir: filepath.Join(root, recordDir)}}
	r.total = newSummary(r.out, "")
	if r.tree, err = readTree(root); err != nil {
		return nil, err
	}
	r.setting, err = r.settingFingerprint(ctx)
	return r, err
}

// runSuites runs the named suites in one queue, and prints their summary.
func runSuites(ctx context.Context, opt options, out io.Writer, names, flags []string) (passed bool, err error) {
	r, err := newRunner(ctx, opt, out)
	if err != nil {
		return false, err
	}
	jobs, err := r.plan(ctx, names, flags)
	if err != nil {
		return false, err
	}
	if slices.ContainsFunc(jobs, func(j *job) bool { return !j.suite.short }) {
		if r.mysql, err = r.engine(ctx, r.out); err != nil {
			return false, err
		}
	}
	if r.reuse {
		jobs = slices.DeleteFunc(jobs, r.reusePass)
	}
	if err := r.runJobs(ctx, jobs); err != nil {
		return false, err
	}
	err = r.total.appendRecap(r.recap)
	return r.total.finish(), err
}

// reusePass counts and prints a job's earlier pass, if its inputs are unchanged.
func (r *runner) reusePass(j *job) bool {
	earlier, ok := r.findPass(r.key(j))
	if !ok {
		return false
	}
	if earlier.Passed > 0 {
		fmt.Fprintf(r.out, "reused  %s\n", j.name())
	}
	r.total.add(&summary{passed: earlier.Passed, reused: earlier.Passed, otherSuites: earlier.OtherSuites})
	return true
}

// runJobs links the programs of the jobs in the background, and runs each job when its turn has come.
func (r *runner) runJobs(ctx context.Context, jobs []*job) error {
	if len(jobs) == 0 {
		return nil
	}
	tools, err := r.findTools(ctx)
	if err != nil {
		return err
	}
	scratch, err := r.scratchDir()
	if err != nil {
		return err
	}
	defer os.RemoveAll(scratch)
	linked := r.linkAll(ctx, jobs, scratch)
	defer linked()
	schedule(ctx, jobs, r.capacity(), func(j *job) {
		result := r.runJob(ctx, j, tools, scratch)
		r.mu.Lock()
		defer r.mu.Unlock()
		r.total.add(result)
	})
	return ctx.Err()
}

// scratchDir creates a directory for the programs of this run. It is not in the temporary directory, which is often
// in memory.
func (r *runner) scratchDir() (string, error) {
	parent := filepath.Join(r.root, "bin")
	if err := os.MkdirAll(parent, 0o755); err != nil {
		return "", fmt.Errorf("create the directory for test programs: %w", err)
	}
	return os.MkdirTemp(parent, "tests-")
}

// goOutput runs the go command in the module's directory, and returns its standard output.
func (r *runner) goOutput(ctx context.Context, env []string, args ...string) ([]byte, error) {
	cmd := exec.CommandContext(ctx, r.goCommand, args...)
	cmd.Dir = r.root
	cmd.Env = append(cmd.Environ(), env...)
	output, err := cmd.Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return nil, fmt.Errorf("run go %s: %w: %s", args[0], err, bytes.TrimSpace(exit.Stderr))
	}
	return output, err
}

// tools are the parts of the Go installation that jobs use.
type tools struct {
	converter string // test2json
	bin       string // the directory of the go command
}

func (r *runner) findTools(ctx context.Context) (tools, error) {
	converter, err := r.goOutput(ctx, nil, "tool", "-n", "test2json")
	if err != nil {
		return tools{}, err
	}
	goRoot, err := r.goOutput(ctx, nil, "env", "GOROOT")
	if err != nil {
		return tools{}, err
	}
	return tools{converter: strings.TrimSpace(string(converter)), bin: filepath.Join(strings.TrimSpace(string(goRoot)), "bin")}, nil
}

// lockedWriter keeps the writes of concurrent jobs apart.
type lockedWriter struct {
	mu sync.Mutex
	w  io.Writer
}

func (l *lockedWriter) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.w.Write(p)
}
