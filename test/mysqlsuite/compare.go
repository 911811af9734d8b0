package mysqlsuite

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testtools"
)

// Compare runs tests on a cluster and on a single server. It passes each result to the report
// callback, and stops when the callback returns false. If a test's two outputs differ, they are
// kept in dir, as TEST.cluster and TEST.single.
func Compare(ctx context.Context, suite testtools.Regression, cluster, single Server, tests []Test, dir string, report func(Result) bool) error {
	sessions, err := openBoth(ctx, cluster, single, dir)
	if err != nil {
		return err
	}
	defer sessions[0].close()
	defer sessions[1].close()
	for _, t := range tests {
		reason, err := t.SkipReason()
		if err != nil {
			return err
		}
		began := time.Now()
		r := Result{Test: t.Name, Verdict: Skipped, Reason: reason}
		if reason == "" {
			if r, err = compare(ctx, suite, sessions, t, dir); err != nil {
				return fmt.Errorf("%s: %w", t.Name, err)
			}
		}
		r.Took = time.Since(began)
		if !report(r) {
			break
		}
	}
	// Clean up, because the last test may have left an anonymous account. MySQL could authenticate
	// later logins of other users as that account.
	return errors.Join(sessions[0].clean(ctx), sessions[1].clean(ctx))
}

// compare runs a test on both servers. If the outputs differ, it runs the test again, because some
// tests are not deterministic.
func compare(ctx context.Context, suite testtools.Regression, servers [2]*session, t Test, dir string) (Result, error) {
	first, err := runOnBoth(ctx, suite, servers, t, dir)
	if err != nil {
		return Result{}, err
	}
	cluster, single := first[0].text(), first[1].text()
	switch {
	case first[1].skip:
		return Result{Test: t.Name, Verdict: Skipped, Reason: "does not suit a server with default settings"}, nil
	case cluster == single && first[1].ended != "":
		return Result{Test: t.Name, Verdict: Skipped, Reason: "does not run to its end on a server with default settings"}, nil
	case cluster == single:
		return Result{Test: t.Name, Verdict: Same}, nil
	}
	second, err := runOnBoth(ctx, suite, servers, t, dir)
	if err != nil {
		return Result{}, err
	}
	verdict, reason := judgeRuns(first, second)
	r := Result{Test: t.Name, Verdict: verdict, Reason: reason}
	if verdict != Differs {
		return r, nil
	}
	r.Statements = differingStatements(first[0], first[1])
	for i, text := range []string{cluster, single} {
		file := filepath.Join(dir, t.Name+[]string{".cluster", ".single"}[i])
		if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
			return Result{}, err
		}
	}
	return r, nil
}

// judgeRuns returns the verdict on a test that was run twice, because the cluster and the single
// server gave different output the first time. Each argument holds the cluster's outcome and then
// the single server's. The verdict is Differs unless the test is nondeterministic, that is, unless
// the single server's own output differs between the two runs.
func judgeRuns(first, second [2]outcome) (verdict Verdict, reason string) {
	deterministic, agreed := first[1].text() == second[1].text(), second[0].text() == second[1].text()
	difference := firstDifference(first[0].text(), first[1].text())
	switch {
	case deterministic && agreed:
		return Differs, "in the first of two runs only, " + difference
	case deterministic:
		return Differs, difference
	case agreed:
		return Same, ""
	}
	return Skipped, "is not deterministic on a single server"
}

// runOnBoth runs a test on both servers at the same time.
func runOnBoth(ctx context.Context, suite testtools.Regression, servers [2]*session, t Test, dir string) (outcomes [2]outcome, err error) {
	var errs [2]error
	var running sync.WaitGroup
	for i, s := range servers {
		running.Go(func() {
			work := filepath.Join(dir, fmt.Sprintf("files%d", i))
			outcomes[i], errs[i] = s.run(ctx, suite, t, work)
			errs[i] = errors.Join(errs[i], os.RemoveAll(work))
		})
	}
	running.Wait()
	return outcomes, errors.Join(errs[:]...)
}

// rewriteWarning matches the warning that the proxy adds to a rewritten statement, and the heading
// that mysqltest prints for it. These lines are excluded from the comparison; the server's own
// warnings are still compared.
var rewriteWarning = regexp.MustCompile(`(?m)^(Warnings:|Warning\t\d+\tphxsql: .*)\n`)

func (o outcome) text() string {
	output := rewriteWarning.ReplaceAllString(o.output, "")
	if o.ended == "" {
		return output
	}
	return output + "\n" + o.ended + "\n"
}

// firstDifference describes the first line in which two texts differ.
func firstDifference(cluster, single string) string {
	a, b := strings.Split(cluster, "\n"), strings.Split(single, "\n")
	for i := range a {
		if i == len(b) || a[i] != b[i] {
			return fmt.Sprintf("line %d: %q, not %q", i+1, truncatedLine(a, i), truncatedLine(b, i))
		}
	}
	return fmt.Sprintf("line %d: the output ends before %q", len(a), truncatedLine(b, len(a)))
}

func truncatedLine(lines []string, i int) string {
	if i >= len(lines) {
		return ""
	}
	return lines[i][:min(len(lines[i]), 150)]
}
