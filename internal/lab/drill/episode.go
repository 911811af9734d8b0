package drill

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
)

// episode injects one fault or several overlapping faults, repairs them, and waits until the
// cluster is healthy. It returns false if the cluster does not recover.
func (r *run) episode(ctx context.Context, planned []Planned) bool {
	first := len(r.verdict.Faults)
	var open []func() error // repairs of the faults that are still active
	repair := func() bool {
		ok := true
		for _, m := range open {
			if err := m(); err != nil {
				r.violation("repair: %v", err)
				ok = false
			}
		}
		for i := first; i < len(r.verdict.Faults); i++ {
			if b := &r.verdict.Faults[i]; b.RepairedAt == 0 {
				b.RepairedAt = r.rec.Now()
			}
		}
		open = nil
		return ok
	}
	for i, p := range planned {
		if i > 0 && r.interrupted() {
			break
		}
		f, ok := r.inject(ctx, p, len(planned) > 1, &open)
		if !ok {
			return false
		}
		last := i == len(planned)-1
		if !last && p.Overlap == Concurrent {
			r.sleep(ctx, min(p.Gap, f.Hold))
			continue
		}
		if !repair() {
			return false
		}
		if !last {
			r.sleep(ctx, p.Gap)
		}
	}
	if !repair() { // repair any faults that are still active because the drill was interrupted
		return false
	}
	return r.recover(ctx, first) && r.checkPools(ctx, r.verdict.Faults[first:])
}

// sleep waits for d, or until the drill is interrupted.
func (r *run) sleep(ctx context.Context, d time.Duration) {
	select {
	case <-r.interrupt:
	case <-ctx.Done():
	case <-time.After(d):
	}
}

// inject injects one fault and keeps it active for its planned duration.
func (r *run) inject(ctx context.Context, p Planned, overlaps bool, open *[]func() error) (Fault, bool) {
	f := p.Fault()
	master, err := r.masterNow(ctx, overlaps)
	if err != nil {
		r.violation("before %s: %v", f.Name, err)
		return f, false
	}
	b := FaultRecord{N: len(r.verdict.Faults) + 1, Kind: p.Kind.Name, Family: p.Kind.Family, Outage: f.Outage, Text: f.Name,
		Master: master.ID, Overlap: p.Overlap, InjectedAt: r.rec.Now()}
	r.logf("fault %d: %s (master is node %d)%s", b.N, f.Name, master.ID, overlapNote(p.Overlap))
	r.c.faultyFollower = 0
	err = f.Inject(ctx, r.c, master)
	if !overlaps && !f.Outage {
		b.Follower = r.c.faultyFollower
	}
	if errors.Is(err, errRefused) {
		b.Refused = err.Error()
	} else if err != nil {
		r.violation("fault %d: %s: %v", b.N, f.Name, err)
		return f, false
	}
	if f.Check != nil && !overlaps {
		if err := f.Check(); err != nil {
			r.violation("fault %d: %s: %v", b.N, f.Name, err)
		}
	}
	if f.Repair != nil {
		*open = append(*open, func() error { return f.Repair(ctx, r.c, master) })
	}
	r.verdict.Faults = append(r.verdict.Faults, b)
	if p.Overlap == Concurrent {
		return f, true
	}
	until := time.Now().Add(f.Hold)
	if !f.Outage && !overlaps {
		if err := r.waitAck(ctx, serveTimeout); err != nil {
			r.violation("fault %d: %s: a majority was healthy, but %v", b.N, f.Name, err)
			return f, false
		}
	}
	r.hold(ctx, until, master, p.HoldsAfterFailover())
	return f, true
}

// afterTakeover is how long a fault stays active after another node has become the master.
const afterTakeover = 1500 * time.Millisecond

// hold waits while a fault stays active. It returns at the deadline, or when the drill is
// interrupted. If holdsAfterFailover is false, it also returns shortly after a failover, that is,
// after another node has become the master and has acknowledged a write.
func (r *run) hold(ctx context.Context, until time.Time, master *Node, holdsAfterFailover bool) {
	over := holdsAfterFailover
	for time.Now().Before(until) && !r.interrupted() {
		wait(ctx, min(watchInterval, time.Until(until)))
		if over || !r.takenOver(ctx, master) {
			continue
		}
		over = true
		if soon := time.Now().Add(afterTakeover); soon.Before(until) {
			until = soon
		}
	}
}

// takenOver reports whether a node other than old is the master, and a new write is acknowledged
// within watchInterval.
func (r *run) takenOver(ctx context.Context, old *Node) bool {
	return r.c.MasterBesides(ctx, old) == nil && r.waitAck(ctx, watchInterval) == nil
}

func overlapNote(o Overlap) string {
	if o == NoOverlap {
		return ""
	}
	return ", overlap with the next fault: " + string(o)
}

// masterNow returns the current master. If overlaps is true, several faults can be active at once,
// so the cluster may have no master. If there is none, masterNow returns any running node.
func (r *run) masterNow(ctx context.Context, overlaps bool) (*Node, error) {
	limit := serveTimeout
	if overlaps {
		limit = 2 * time.Second
	}
	short, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	m, err := r.c.Master(short)
	if err == nil || !overlaps || ctx.Err() != nil {
		return m, err
	}
	for _, n := range r.c.Nodes {
		if n.Running() {
			return n, nil
		}
	}
	return r.c.Nodes[0], nil
}

// recover waits until the cluster accepts writes and every node is healthy.
func (r *run) recover(ctx context.Context, first int) bool {
	if err := r.c.Heal(); err != nil {
		r.violation("heal: %v", err)
		return false
	}
	faults := r.verdict.Faults
	b := &faults[len(faults)-1]
	if err := r.waitAck(ctx, serveTimeout); err != nil {
		r.violation("fault %d: %s: after the repair, %v", b.N, b.Text, err)
		return false
	}
	healthyCtx, cancel := context.WithTimeout(ctx, healthyTimeout)
	defer cancel()
	if err := r.c.returnToService(healthyCtx); err != nil {
		r.violation("fault %d: %s: %v", b.N, b.Text, err)
		return false
	}
	b.HealthyAt = r.rec.Now()
	for _, n := range r.c.Nodes {
		n.dataLost = false
	}
	for i := first; i < len(faults); i++ {
		to := b.HealthyAt
		if i+1 < len(faults) {
			to = faults[i+1].InjectedAt
		}
		faults[i].Pause = r.rec.Pause(faults[i].InjectedAt, to)
	}
	r.logf("fault %d: %s without commits, all nodes healthy %s after the repair",
		b.N, formatSeconds(r.rec.Pause(faults[first].InjectedAt, b.HealthyAt)), formatSeconds(time.Duration(b.HealthyAt-b.RepairedAt)))
	return true
}

func formatSeconds(d time.Duration) string { return fmt.Sprintf("%.2fs", d.Seconds()) }

// check stops the workloads, and verifies that the data on every node matches the responses that
// clients received.
func (r *run) check(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	r.logf("checking the results")
	stopLoads(r.loads)
	r.checkSplitting()
	if err := r.c.WaitHealthy(ctx); err != nil {
		r.violation("after the workloads stopped: %v", err)
		return nil
	}
	return r.checkLoads(ctx, func() error {
		if err := r.auditFindsNothing(ctx); err != nil {
			return err
		}
		return r.c.Compare(ctx)
	})
}

// auditFindsNothing runs the cluster's own consistency check ('phxsql check-consistency'), and returns an error
// if the check finds a difference. It does nothing unless the drill included the workload named
// "sql".
func (r *run) auditFindsNothing(ctx context.Context) error {
	if !slices.ContainsFunc(r.loads, func(l Load) bool { _, ok := l.(*sqlLoad); return ok }) {
		return nil
	}
	// Set AcceptMaster, which makes the master's data the reference even if all followers disagree
	// with it. The consistency check then also reports a difference if only the master's data
	// differs.
	res, err := api.RunAudit.Call(ctx, r.c.API(), api.AuditRequest{AcceptMaster: []string{api.AllTables}})
	if err != nil {
		return fmt.Errorf("audit: %w", err)
	}
	if len(res.Diverged) > 0 {
		d := res.Diverged[0]
		return fmt.Errorf("an audit found that node %d differed in %v, at %s: %s", d.Node, d.Tables, d.Where, d.Failed)
	}
	return nil
}

// checkLoads checks each workload, which must be stopped, and compares the members.
func (r *run) checkLoads(ctx context.Context, compare func() error) error {
	ok := true
	var errs []error
	for i, l := range r.loads {
		f, err := l.Check(ctx)
		if err != nil {
			errs = append(errs, fmt.Errorf("check workload %s: %w", r.plan.Loads[i].Name, err))
			continue
		}
		ok = ok && len(f.Violations) == 0
		r.verdict.Findings = append(r.verdict.Findings, f)
	}
	if err := compare(); err != nil {
		r.violation("members differ: %v", err)
	}
	r.verdict.OK = ok && len(r.verdict.Violations)+len(errs) == 0
	return errors.Join(errs...)
}
