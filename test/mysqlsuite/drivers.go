package mysqlsuite

import (
	"bytes"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"time"
)

var (
	//go:embed replay.php
	phpProgram string
	//go:embed replay.py
	pythonProgram string
)

// Driver is a program that runs statements with a client library other than MySQL's own. Its last
// argument is a port on 127.0.0.1. It reads statements that are separated by NUL bytes, and prints
// one line with the results of each.
type Driver struct {
	Name    string
	command []string
}

// Drivers returns the drivers for the given PHP and Python interpreters. Neither driver has the
// capability DEPRECATE_EOF, which mysqltest has.
func Drivers(php, python string) []Driver {
	return []Driver{
		{"mysqli", []string{php, "-r", strings.TrimPrefix(phpProgram, "<?php")}},
		{"PyMySQL", []string{python, "-c", pythonProgram}},
	}
}

// replayTimeout limits the run of one test's statements.
const replayTimeout = 10 * time.Minute

// fixedTime is the first statement of each run. It makes NOW() and the creation times of stored
// programs equal on both servers.
const fixedTime = "SET timestamp = 1700000000, time_zone = '+00:00'"

// Replay is the result of running a test's statements through a driver.
type Replay struct {
	Test, Driver string
	// Statements is the number of statements, and Failed is how many of them ended with an error on
	// the single server. Unstable statements differ between two runs on the single server, and are
	// not compared. Refused counts the statements that the cluster has refused as it must; see refusals.
	Statements, Failed, Unstable, Refused int
	Differences                           []string
}

// CompareDrivers runs the statements of each test through each driver, on a cluster and on a single
// server. It passes the results to report. The directory dir holds sockets.
func CompareDrivers(ctx context.Context, drivers []Driver, cluster, single Server, tests []Test, dir string, report func(Replay)) error {
	sessions, err := openBoth(ctx, cluster, single, dir)
	if err != nil {
		return err
	}
	defer sessions[0].close()
	defer sessions[1].close()
	for _, t := range tests {
		statements, err := t.Statements()
		if err != nil {
			return err
		}
		for _, d := range drivers {
			r, err := d.compare(ctx, sessions[0], sessions[1], slices.Concat([]string{fixedTime}, statements))
			if err != nil {
				return fmt.Errorf("replay %s with %s: %w", t.Name, d.Name, err)
			}
			r.Test = t.Name
			report(r)
		}
	}
	return nil
}

func (d Driver) compare(ctx context.Context, cluster, single *session, statements []string) (Replay, error) {
	var got []string
	var clusterErr error
	var running sync.WaitGroup
	running.Go(func() { got, clusterErr = d.run(ctx, cluster, statements) })
	accepted := withoutRefused(statements)
	want, err := d.run(ctx, single, accepted)
	running.Wait()
	again := want
	if err = errors.Join(err, clusterErr); err == nil && !slices.Equal(got, want) {
		again, err = d.run(ctx, single, accepted)
	}
	if err == nil && slices.ContainsFunc(want, showsRootGrants) {
		err = single.withRootLike(ctx, cluster, func() error {
			alike, err := d.run(ctx, single, accepted)
			for i, result := range alike {
				if showsRootGrants(want[i]) {
					want[i], again[i] = result, result
				}
			}
			return err
		})
	}
	if err != nil {
		return Replay{}, err
	}
	r := Replay{Driver: d.Name, Statements: len(statements)}
	for i, statement := range statements {
		switch refusal := refusalOf(statement); {
		case refusal != nil && strings.HasPrefix(got[i], fmt.Sprintf("error %d ", refusal.code)) && strings.Contains(got[i], refusal.remedy):
			r.Refused++
		case refusal != nil:
			r.Differences = append(r.Differences, fmt.Sprintf("%.300q\ncluster: %.500s\nwant a refusal: %s", statement, got[i], refusal.reason))
		case want[i] != again[i]:
			r.Unstable++
		case want[i] != got[i]:
			r.Differences = append(r.Differences, fmt.Sprintf("%.300q\ncluster: %.500s\nsingle:  %.500s", statement, got[i], want[i]))
		case strings.HasPrefix(want[i], "error "):
			r.Failed++
		}
	}
	return r, nil
}

// run runs statements on a server without user schemas, and returns a line for each.
func (d Driver) run(ctx context.Context, s *session, statements []string) ([]string, error) {
	if err := s.clean(ctx); err != nil {
		return nil, fmt.Errorf("clean the %s: %w", s.Name, err)
	}
	ctx, cancel := context.WithTimeout(ctx, replayTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, d.command[0], slices.Concat(d.command[1:], []string{s.port})...)
	cmd.Stdin = strings.NewReader(strings.Join(statements, "\x00"))
	var errs bytes.Buffer
	cmd.Stderr = &errs
	out, err := cmd.Output()
	lines := strings.Split(strings.TrimSuffix(string(out), "\n"), "\n")
	if err != nil || len(lines) != len(statements) {
		return nil, errors.Join(err, fmt.Errorf("run on the %s: %d results for %d statements: %.1000s", s.Name, len(lines), len(statements), &errs))
	}
	return lines, nil
}
