package backup

import (
	"cmp"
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

// The intervals and limits of an AccessCheck.
const (
	accessCheckEvery = time.Minute
	bucketCheckEvery = 5 * time.Minute // replaces accessCheckEvery for the probes in a bucket, whose requests cost money
	accessRetryEvery = 5 * time.Second // after a check that has failed or was incomplete, and while the sender fails
	// accessTimeout limits the writing of a probe.
	accessTimeout = 12 * time.Second
	// stalledAfter is how long the sender archives nothing before it checks whether the target hangs or is merely slow.
	stalledAfter = 10 * time.Second
)

// Probe names an object that a member has written to a backup target.
type Probe struct {
	Target string `json:"target"`
	Name   string `json:"name"`
}

var errNotShared = errors.New("the member that sends the backups does not see what this node writes there")

// AccessCheck finds out whether a member could take over the backups: it must be able to write to the
// target, that must be the same storage as the sender's, and a copy of the data must fit on its disk.
type AccessCheck struct {
	Backup *Backup
	// Eligible reports whether this member can become the sender.
	Eligible func() bool
	// AskSender calls Backup.Sees on the sender.
	AskSender func(ctx context.Context, p Probe) (bool, error)
	// SenderFails reports whether the sender announces CannotArchive.
	SenderFails func() bool
}

// Run checks the target until ctx ends. Backup.Problems reports the result.
func (c AccessCheck) Run(ctx context.Context) {
	b := c.Backup
	var checked string
	var last, measured time.Time // when the target and the disk were last checked
	var passed bool
	for range retry.Every(ctx, pollInterval) {
		target := b.o.Config().Target
		if !c.Eligible() {
			target = ""
		}
		if target != checked {
			checked = target
			last, measured = time.Time{}, time.Time{}
			b.setChecked("", false)
			b.recordResult("access", nil)
			b.recordResult("space", nil)
		}
		if target == "" {
			continue
		}
		probe, measure := c.intervals(target, passed)
		if time.Since(measured) >= measure {
			b.recordResult("space", b.checkSpace())
			measured = time.Now()
		}
		if time.Since(last) < probe {
			continue
		}
		complete, err := c.check(ctx, target)
		if complete {
			b.recordResult("access", err)
		}
		b.setChecked(target, complete)
		last, passed = time.Now(), complete && err == nil
	}
}

// intervals returns how often to probe the target, and how often to measure the disk space.
func (c AccessCheck) intervals(target string, passed bool) (probe, measure time.Duration) {
	b := c.Backup
	obstacle := b.Ability().Obstacle
	if !passed || obstacle >= CannotArchive || c.SenderFails() || (b.Status() != nil && !b.advancing()) {
		return accessRetryEvery, accessRetryEvery
	}
	probe, measure = accessCheckEvery, accessCheckEvery
	if isBucket(target) {
		probe = bucketCheckEvery
	}
	if obstacle >= CannotCopy {
		measure = accessRetryEvery
	}
	return probe, measure
}

func (b *Backup) setChecked(target string, complete bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.checked, b.accessKnown = target, complete
}

// recordAdvance records that this member is archiving the log, which proves its access to the target.
func (b *Backup) recordAdvance() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.advanced = time.Now()
	delete(b.failing, "access")
}

func (b *Backup) advancing() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return time.Since(b.advanced) < stalledAfter
}

// check writes a probe and lets the sender look for it. A sender that is unknown or cannot read the
// target proves nothing, so only the write counts then.
func (c AccessCheck) check(ctx context.Context, target string) (complete bool, err error) {
	b := c.Backup
	if b.advancing() {
		return true, nil
	}
	if _, err := archive.ParseRecipients(b.o.Config().PublicKey); err != nil {
		return true, err
	}
	for _, other := range b.o.LocatedByOthers(target) {
		if own := b.Locate(target); other != own {
			return true, fmt.Errorf("check target %s, which is %s for another member: %w", own, other, errNotShared)
		}
	}
	store, err := b.openShared(target)
	if err != nil {
		return true, err
	}
	limited, cancel := context.WithTimeoutCause(ctx, accessTimeout, fmt.Errorf("target %s does not respond within %v", target, accessTimeout))
	defer cancel()
	name, err := archive.PutProbe(limited, store, fmt.Sprintf("%s-%d", b.o.Cluster(), b.o.Self))
	if err != nil {
		return ctx.Err() == nil, cmp.Or(context.Cause(limited), err)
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
		}
	}
	return api.Problem{Name: problem.BackupTargetUnwritable, Reason: "this node cannot write to the backup target: " + err.Error(), Hint: hint.Of(err)}
}
