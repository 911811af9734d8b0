package drill

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/display"
)

// restoreLimit bounds one restore, including the start of its cluster.
const restoreLimit = 10 * time.Minute

// restores verifies a drill's backups. It restores them to several points in time, and compares
// each restored database with the clients' history.
type restores struct {
	*backups
	history timeline
	// The field end is the time at which the drill ended, and finalState describes the cluster's
	// data at that time. A restore to that time must produce the same state.
	end        time.Time
	finalState string
}

// drillWithBackups runs the drill while the cluster makes backups, and then restores them.
func (r *run) drillWithBackups(ctx context.Context) error {
	b, err := startBackups(ctx, r.c, r.plan.Seed)
	if err != nil {
		return err
	}
	defer b.Stop()
	if err := r.drill(ctx); err != nil || !r.verdict.OK || r.interrupted() {
		return err
	}
	err = r.checkRestores(ctx, b)
	r.verdict.OK, r.verdict.Interrupted = err == nil && !r.verdict.Violated(), r.interrupted()
	return err
}

// checkRestores stops the cluster under test, restores its backups to several points in time, and
// checks each result. Plan.Restores is the number of points.
func (r *run) checkRestores(ctx context.Context, b *backups) (err error) {
	b.Stop()
	if b.err != nil {
		return fmt.Errorf("inject a fault into the backup target: %w", b.err)
	}
	all := restores{backups: b, end: time.Now()}
	if all.finalState, err = r.c.DumpState(ctx, r.c.Nodes[0]); err != nil {
		return err
	}
	if err := r.rec.Close(); err != nil {
		return err
	}
	if all.history, err = readTimeline(filepath.Join(r.plan.Out, historyFile), r.rec.begun); err != nil {
		return err
	}
	ranges, err := all.awaitRanges(ctx)
	if err != nil {
		r.violation("backups did not recover: %v", err)
		return nil
	}
	for _, n := range r.c.Nodes {
		if err := n.KillAll(); err != nil {
			return err
		}
	}
	points := all.choose(r.plan.Restores, ranges, r.rec.begun.Add(time.Duration(r.end)))
	r.verdict.Findings = append(r.verdict.Findings, all.check(ctx, points, r.interrupted))
	return nil
}

// awaitRanges waits until the backups cover the whole drill.
func (r *restores) awaitRanges(ctx context.Context) (ranges []api.BackupRange, err error) {
	ctx, cancel := context.WithTimeout(ctx, backupTimeout)
	defer cancel()
	err = Eventually(ctx, func() error {
		if err := r.await(ctx, r.end); err != nil {
			return err
		}
		list, err := api.ListBackups.Call(ctx, r.c.API())
		if err != nil || len(list.Clusters) == 0 {
			return errors.Join(err, errors.New("no backups are listed"))
		}
		ranges = list.Clusters[0].Ranges
		if !covered(ranges, r.since, r.end) {
			return fmt.Errorf("only %v can be restored: %v", ranges, list.Clusters[0].Defects)
		}
		return nil
	})
	return ranges, err
}

func covered(ranges []api.BackupRange, from, to time.Time) bool {
	return slices.ContainsFunc(ranges, func(r api.BackupRange) bool { return !from.Before(r.From) && !to.After(r.To) })
}

// choose returns up to n points in time to restore. The first point is the end of the drill. The
// others are random times while the workloads were running, within the ranges that the backups
// cover.
func (r *restores) choose(n int, ranges []api.BackupRange, until time.Time) []time.Time {
	points := []time.Time{r.end}
	for attempts := 1000 * n; len(points) < n && attempts > 0; attempts-- {
		if at := r.since.Add(time.Duration(r.random.Int64N(int64(until.Sub(r.since))))); covered(ranges, at, at) {
			points = append(points, at)
		}
	}
	return points
}

func (r *restores) check(ctx context.Context, points []time.Time, interrupted func() bool) Finding {
	f := Finding{Load: "backups"}
	var mu sync.Mutex
	var group errgroup.Group
	group.SetLimit(min(max(runtime.NumCPU()/2, 1), 4)) // each restore needs two cores and about 1 GiB
	for n, at := range points {
		if interrupted() {
			break
		}
		group.Go(func() error {
			err := r.restore(ctx, r.c.path(fmt.Sprint("r", n)), at)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				f.Violations = append(f.Violations, fmt.Sprintf("restore %d, to %s: %v", n, at.Format(time.RFC3339Nano), err))
				r.c.opt.Logf("VIOLATION: %s", display.Clip(f.Violations[len(f.Violations)-1], maxPrinted))
			} else {
				f.Acked++
				r.c.opt.Logf("%d of %d restores match the history", f.Acked, len(points))
			}
			return nil
		})
	}
	_ = group.Wait() // failures are recorded in the Finding, not returned
	f.Summary = fmt.Sprintf("%d points in time restored, started and compared; %d faults in the backup target", f.Acked, r.faults)
	return f
}

// restore restores one point in time and checks it. The directory is kept after a failure.
func (r *restores) restore(ctx context.Context, dir string, at time.Time) (err error) {
	ctx, cancel := context.WithTimeout(ctx, restoreLimit)
	defer cancel()
	c, err := New(Options{Dir: dir, Program: r.c.opt.Program, Nodes: 1, Extra: r.c.opt.Extra})
	if err != nil {
		return err
	}
	defer func() {
		c.Close()
		if err == nil {
			err = os.RemoveAll(dir)
		}
	}()
	c.User, c.Password = r.c.User, r.c.Password
	node := c.Nodes[0]
	if _, err := c.Run(ctx, "restore", "--from", r.target, "--key-file", r.key, "--config", node.ConfigFile, "--at", at.Format(time.RFC3339Nano)); err != nil {
		return err
	}
	if err := node.Start(); err != nil {
		return err
	}
	if err := prepare(ctx, c, "CREATE DATABASE IF NOT EXISTS restored", "CREATE TABLE IF NOT EXISTS restored.t (id INT PRIMARY KEY)",
		"REPLACE INTO restored.t VALUES (1)", "DROP DATABASE IF EXISTS restored"); err != nil {
		return fmt.Errorf("write to the restored cluster: %w", err)
	}
	if err := r.history.compare(ctx, c, at); err != nil || !at.Equal(r.end) {
		return err
	}
	state, err := c.DumpState(ctx, node)
	if err == nil && state != r.finalState {
		err = fmt.Errorf("it differs from the drilled cluster:\n%s", Difference(r.finalState, state))
	}
	return err
}
