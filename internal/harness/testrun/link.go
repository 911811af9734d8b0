package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"sync"
)

// program is a test program, or the program phxsql.
type program struct {
	importPath string
	isTest     bool
	race       bool
	sources    []string // paths in the tree
	key        string   // a hash of the sources
	shared     bool     // a later suite needs it too

	linked chan struct{} // closed when the following fields are set
	path   string
	err    error
}

// maxLinkers limits the concurrent go commands, each of which compiles on all processors.
const maxLinkers = 4

// buildSettings returns the environment variables and the flags of the go command for a kind of build.
func buildSettings(race bool) (env, flags []string) {
	if race {
		return []string{"CGO_ENABLED=1"}, []string{"-race"}
	}
	return nil, nil
}

// linkAll links the programs of the jobs in the background, in the order of the jobs. It returns a function that waits
// for the end.
func (r *runner) linkAll(ctx context.Context, jobs []*job, scratch string) (wait func()) {
	var programs []*program
	for _, j := range jobs {
		for _, p := range j.programs() {
			if !slices.Contains(programs, p) {
				programs = append(programs, p)
			}
		}
	}
	queue := make(chan *program, len(programs))
	for _, p := range programs {
		queue <- p
	}
	close(queue)
	var linkers sync.WaitGroup
	for range min(r.processors, maxLinkers) {
		linkers.Go(func() {
			for p := range queue {
				p.path, p.err = r.link(ctx, p, scratch)
				close(p.linked)
			}
		})
	}
	return linkers.Wait
}

// link returns the path of a program, which it links unless an earlier suite has left it.
func (r *runner) link(ctx context.Context, p *program, scratch string) (string, error) {
	name := filepath.Join(hash(p.key, r.setting), path.Base(p.importPath))
	args := []string{"build", "-ldflags=-w"}
	if p.isTest {
		name += ".test"
		args = []string{"test", "-c", "-vet=off", "-ldflags=-s -w"}
	}
	kept := filepath.Join(cmp.Or(r.programs, scratch), name)
	if isExecutable(kept) {
		return kept, nil
	}
	output := filepath.Join(scratch, name)
	env, flags := buildSettings(p.race)
	// The priority is low, because the running tests can depend on timing. Without the commit's hash, the program
	// depends only on its sources.
	cmd := exec.CommandContext(ctx, "nice", slices.Concat([]string{"-n", "10", r.goCommand}, args, flags,
		[]string{"-buildvcs=false", "-o", output, p.importPath})...)
	cmd.Dir = r.root
	cmd.Env = slices.Concat(cmd.Environ(), env, []string{"GOGC=400"}) // the compiler is faster with fewer garbage collections
	if messages, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("%sbuild %s: %w", messages, p.importPath, err)
	}
	if !p.shared || kept == output || !r.tree.unchanged(p.sources) {
		return output, nil
	}
	if err := os.Rename(filepath.Dir(output), filepath.Dir(kept)); err != nil {
		return "", fmt.Errorf("keep the test program: %w", err)
	}
	return kept, nil
}
