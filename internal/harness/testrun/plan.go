package main

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
)

// plan returns the jobs of the named suites, in the order in which they start.
func (r *runner) plan(ctx context.Context, names, args []string) ([]*job, error) {
	flags, err := parseTestFlags(args)
	if err != nil {
		return nil, usageError{err}
	}
	selected, err := regexp.Compile(r.packages)
	if err != nil {
		return nil, usageError{fmt.Errorf("parse the pattern of the packages: %w", err)}
	}
	var jobs []*job
	for _, name := range names {
		s, ok := suites[name]
		if !ok {
			return nil, usageError{fmt.Errorf("unknown suite %q", name)}
		}
		planned, err := r.planSuite(ctx, s, selected, flags)
		if err != nil {
			return nil, err
		}
		jobs = append(jobs, planned...)
	}
	// The programs are linked in this order too, and nothing else can run while the main lane waits for one.
	slices.SortStableFunc(jobs, func(a, b *job) int { return cmp.Compare(a.lane, b.lane) })
	return jobs, nil
}

func (r *runner) planSuite(ctx context.Context, s suite, selected *regexp.Regexp, flags testFlags) ([]*job, error) {
	c, err := r.listPackages(ctx, s.race)
	if err != nil {
		return nil, err
	}
	product, err := c.product()
	if err != nil {
		return nil, err
	}
	product.shared = true
	packages, err := c.testPackages(selected)
	if err != nil {
		return nil, err
	}
	packages, err = flags.accepting(slices.DeleteFunc(packages, func(p *testPackage) bool { return !s.packages(p) }), r.tree)
	if err != nil {
		return nil, err
	}
	var jobs []*job
	for _, p := range packages {
		p.program.shared = !s.race && slices.ContainsFunc(p.tests, func(t testFunc) bool { return t.onlyFull })
		if p.isEndToEnd() {
			jobs = append(jobs, r.endToEndJobs(s, p, product, flags)...)
		} else {
			jobs = append(jobs, r.packageJobs(s, p, flags)...)
		}
	}
	slices.SortStableFunc(jobs, func(a, b *job) int { return slices.Compare(a.rank(), b.rank()) })
	return jobs, nil
}

// packageJobs returns the one job of a package, or none if no test is selected.
func (r *runner) packageJobs(s suite, p *testPackage, flags testFlags) []*job {
	var selection string
	if s.tests != nil || len(flags.run) > 0 {
		if selection = flags.selection(s.testNames(p)...); selection == "" {
			return nil
		}
	}
	j := &job{suite: s, pkg: p, weight: packageWeight, args: r.arguments(s, parallelTests, selection, flags)}
	switch {
	case !s.background:
	case computingPackages.MatchString(p.dir):
		j.lane = idleLane
	case !p.startsServers:
		j.lane = lightLane
	}
	return []*job{j}
}

// endToEndJobs returns one job for each selected test. A test then has its own record, and starts as soon as any
// other cluster has stopped.
func (r *runner) endToEndJobs(s suite, p *testPackage, product *program, flags testFlags) []*job {
	var jobs []*job
	for _, name := range s.testNames(p) {
		selection := flags.selection(name)
		if selection == "" {
			continue
		}
		j := &job{suite: s, pkg: p, test: name, product: product, weight: r.capacity() / r.clusters}
		j.args = r.arguments(s, r.clusters, selection, flags)
		if exclusivePackages.MatchString(p.dir) {
			j.weight = r.capacity()
			j.exclusive = true
		}
		jobs = append(jobs, j)
	}
	return jobs
}

func (s suite) testNames(p *testPackage) []string {
	var names []string
	for _, t := range p.tests {
		if s.tests == nil || s.tests(t) {
			names = append(names, t.name)
		}
	}
	return names
}

// parallelTests is the number of concurrent tests in one package. It exceeds the number of processors of a small
// machine, because many tests spend most of their time waiting.
const parallelTests = 4

// arguments returns the flags of a test program. The user's flags come last, so they override the others.
func (r *runner) arguments(s suite, parallel int, selection string, flags testFlags) []string {
	timeout := "45m"
	if r.long {
		timeout = "4h"
	}
	args := []string{"-test.v=test2json", "-test.paniconexit0", "-test.timeout=" + timeout, fmt.Sprint("-test.parallel=", parallel)}
	if selection != "" {
		args = append(args, "-test.run="+selection)
	}
	if s.short {
		args = append(args, "-test.short")
	}
	if s.race {
		args = append(args, "-test.skip="+skippedUnderRace)
	}
	return append(args, flags.passed...)
}

// rank orders the jobs of a suite. Exclusive tests come first, when no other job has to end for them, and the programs
// are linked beside them. The packages follow, and then the other end-to-end tests, each group with its slowest first.
func (j *job) rank() []int {
	group := 2
	if j.exclusive {
		group = 0
	} else if j.test == "" {
		group = 1
	}
	position := slices.Index(slowest, cmp.Or(j.test, j.pkg.dir))
	if position < 0 {
		position = len(slowest)
	}
	return []int{group, position}
}
