package backup

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/recovery/archive"
)

// A member that does not send the backups checks the target at these intervals.
const (
	accessCheckEvery = time.Minute
	accessRetryEvery = 5 * time.Second // after a check that has failed or was incomplete
)

// Probe names an object that a member has written to a backup target.
type Probe struct {
	Target string `json:"target"`
	Name   string `json:"name"`
}

var errNotShared = errors.New("the member that sends the backups does not see what this node writes there")

// AccessCheck finds out whether a member could take over the backups: it must be able to write to the
// target, and that must be the same storage as the sender's.
type AccessCheck struct {
	Backup *Backup
	// Eligible reports whether this member can become the sender.
	Eligible func() bool
	// AskSender calls Backup.Sees on the sender.
	AskSender func(ctx context.Context, p Probe) (bool, error)
}

// Run checks the target until ctx ends. Backup.Problems reports the result.
func (c AccessCheck) Run(ctx context.Context) {
	b := c.Backup
	var checked string
	var due time.Time
	for range retry.Every(ctx, pollInterval) {
		target := b.o.Config().Target
		if b.Status() != nil || !c.Eligible() {
			target = "" // the sender reports its own failures
		}
		if target != checked {
			checked, due = target, time.Time{}
			b.recordResult("access", nil)
		}
		if target == "" || time.Now().Before(due) {
			continue
		}
		complete, err := c.check(ctx, target)
		if complete {
			b.recordResult("access", err)
		}
		due = time.Now().Add(accessCheckEvery)
		if err != nil || !complete {
			due = time.Now().Add(accessRetryEvery)
		}
	}
}

// check writes a probe and lets the sender look for it. A sender that is unknown, cannot read the
// target or runs an earlier release proves nothing, so only the write counts then.
func (c AccessCheck) check(ctx context.Context, target string) (complete bool, err error) {
	b := c.Backup
	for _, other := range b.o.LocatedByOthers(target) {
		if own := b.Locate(target); other != own {
			return true, fmt.Errorf("check target %s, which is %s for another member: %w", own, other, errNotShared)
		}
	}
	store, err := b.openShared(target)
	if err != nil {
		return true, err
	}
	name, err := archive.PutProbe(ctx, store, fmt.Sprintf("%s-%d", b.o.Cluster(), b.o.Self))
	if err != nil {
		return ctx.Err() == nil, err
	}
	seen, err := c.AskSender(ctx, Probe{Target: target, Name: name})
	switch {
	case err != nil:
		b.recordResult("access", nil)
		return false, nil //nolint:nilerr // the sender cannot be asked now, which is no fault of the target
	case !seen:
		return true, fmt.Errorf("check target %s: %w", target, errNotShared)
	}
	return true, nil
}

// openShared returns the store for the checks of a target. They share one, so that a hung file system
// blocks a limited number of threads, and a bucket's connections are reused.
func (b *Backup) openShared(target string) (archive.Store, error) {
	location := b.Locate(target)
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.probed == nil || b.probedTarget != location {
		store, err := archive.Open(location, b.storeOptions(target))
		if err != nil {
			return nil, err
		}
		b.probed, b.probedTarget = store, location
	}
	return b.probed, nil
}

// Sees reports whether this node finds another member's probe in its own backup target.
func (b *Backup) Sees(ctx context.Context, p Probe) (bool, error) {
	target := b.o.Config().Target
	if target == "" {
		return false, NoTarget()
	}
	store, err := b.openShared(target)
	if err != nil {
		return false, err
	}
	return archive.HasProbe(ctx, store, p.Name)
}

// accessProblem describes a failure of an AccessCheck.
func accessProblem(err error) api.Problem {
	if errors.Is(err, errNotShared) || errors.Is(err, archive.ErrNotMounted) {
		return api.Problem{
			Name: problem.BackupTargetNotShared, Reason: "the backup target is not the same storage on all nodes: " + err.Error(),
			Hint: "mount one network file system there on every node, or use a bucket; backups on a node's own disk are lost with that node; " +
				"for a bucket, add the option endpoint to backup.target",
		}
	}
	next := "this node could not take over the backups"
	if h := hint.Of(err); h != "" {
		next = h + "; " + next
	}
	return api.Problem{Name: problem.BackupTargetUnwritable, Reason: "this node cannot write to the backup target: " + err.Error(), Hint: next}
}
