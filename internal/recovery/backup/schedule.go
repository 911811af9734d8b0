package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/recovery/archive"
	"github.com/phxsql/phxsql/paxos"
)

// The bounds on the time between two checks of the schedule.
const (
	minIdle = 10 * time.Second
	maxIdle = time.Hour
)

// catchUpTimeout limits how long the deletion of expired backups waits for this node's settings to
// become current. If the wait times out, nothing is deleted.
const catchUpTimeout = 10 * time.Second

// makeCopies takes full backups and runs test restores when they are due or requested. It returns
// at the first error.
func (s *session) makeCopies(ctx context.Context) error {
	began := time.Now()
	if _, err := s.awaitThrough(ctx, 1); err != nil { // wait until archiving of the log has begun, because a full backup is useless without the log
		return err
	}
	t, err := s.archive.TestRestore(ctx)
	if err != nil {
		return err
	}
	s.setTestRestore(t)
	if t.Failure != "" {
		s.b.recordResult("restore", errors.New(t.Failure))
	}
	s.b.recordPassed("restore")
	if _, err := s.sweep(ctx, began); err != nil { // an earlier sweep may have been interrupted
		return err
	}
	for {
		asked, request := s.b.takeRequests()
		newest, err := s.copyIfDue(ctx, asked)
		if err != nil {
			s.b.requests.add(asked)
			return err
		}
		s.b.recordResult("copy", nil)
		if !s.testRestoreOutstanding(newest) {
			s.b.recordPassed("trial")
		}
		if try, _ := s.planTestRestore(newest, asked.testRestore); try {
			s.completeRequest(request, s.runTestRestore(ctx, newest))
			continue // do not wait, because a failed test restore calls for a new full backup
		}
		s.completeRequest(request, testRestoreResult{err: errNoFollower})
		if err := s.b.requests.await(ctx, s.idleFor(newest)); err != nil {
			return err
		}
	}
}

// copyIfDue makes a full backup if a new backup is needed, and returns the newest full backup.
func (s *session) copyIfDue(ctx context.Context, asked requestSet) (archive.FullBackup, error) {
	if l := s.validListing(); l != nil && !s.hasWork(l.Inventory, asked) {
		return newestCopy(l.Inventory), s.archive.SweepRecords(ctx)
	}
	v, err := s.sweep(ctx, time.Now()) // delete expired objects first, so that a full target regains free space
	if err != nil {
		return archive.FullBackup{}, err
	}
	newest := newestCopy(v)
	due, replace := s.copyDue(v, asked)
	if !due {
		return newest, nil
	}
	if err := s.makeCopy(ctx, v); err != nil {
		return newest, err
	}
	s.copied = s.b.now()
	if replace {
		s.replacement.done()
	}
	if v, err = s.sweep(ctx, time.Now()); err != nil {
		return newest, err
	}
	return newestCopy(v), nil
}

// hasWork reports whether there is a reason to take a new inventory, given the last one.
func (s *session) hasWork(v *archive.Inventory, asked requestSet) bool {
	now := s.b.now()
	due, _ := s.copyDue(v, asked)
	return due || asked.testRestore || s.b.hasOverdue() || v.NeedsSweep(s.retention(now), now)
}

// copyDue reports whether a full backup is needed, and whether it replaces an unusable one.
func (s *session) copyDue(v *archive.Inventory, asked requestSet) (due, replace bool) {
	newest := newestCopy(v)
	_, forTestRestore := s.planTestRestore(newest, asked.testRestore)
	replace = s.replacement.due() || (asked.testRestore && s.replacement.pending())
	scheduled := len(v.FullBackups) > 0 && s.untilDue(newest) <= 0
	return asked.copy || forTestRestore || replace || scheduled, replace
}

// sweep deletes expired objects and returns an inventory of the remaining objects. It can use an
// inventory that was begun after the given time.
func (s *session) sweep(ctx context.Context, since time.Time) (*archive.Inventory, error) {
	v, err := s.inventoryAfter(ctx, since)
	if err != nil {
		return nil, err
	}
	if !s.configIsCurrent(ctx) { // skip the deletion, because newer settings may retain more backups
		s.b.o.Logger.Warn("expired backups are kept for now: this node's settings may be outdated")
		return v, nil
	}
	now, agreed := s.awaitAgreedTime(ctx)
	if !agreed {
		s.b.o.Logger.Warn("expired backups are kept for now: no majority agrees on the time")
		return v, nil
	}
	r := s.retention(now)
	err = v.Sweep(ctx, r, now)
	if errors.Is(err, archive.ErrLocked) {
		s.b.o.Logger.Info("expired objects are kept until the target allows deleting them", telemetry.KeyError, err)
	} else if err != nil {
		return nil, err
	}
	s.b.recordResult("expiry", err)
	if !v.NeedsSweep(r, now) {
		return v, nil
	}
	return s.refreshInventory(ctx)
}

func (s *session) retention(now time.Time) archive.Retention {
	c := s.config
	r := archive.Retention{Horizon: now.Add(-c.Keep.D()), Daily: c.KeepDaily, Weekly: c.KeepWeekly, Monthly: c.KeepMonthly, Zone: c.Zone()}
	r.Deleted = func(old archive.FullBackup) {
		s.b.o.Logger.Info("expired full backup deleted", telemetry.KeyName, old.ID, telemetry.KeyBytes, old.Bytes, telemetry.KeyReason,
			fmt.Sprintf("it was completed at %s, and backup.keep is %v", old.Completed.UTC().Format(time.RFC3339), c.Keep.D()))
	}
	return r
}

// expiryNotices reports the expired backups that the last sweep could not delete. Other refusals are
// normal in a bucket that locks new objects. The caller holds mu.
func (b *Backup) expiryNotices() []api.Problem {
	overdue, ok := errors.AsType[*archive.OverdueError](b.failing["expiry"].err)
	if !ok {
		return nil
	}
	return []api.Problem{{
		Name: problem.BackupNotDeleted, Reason: overdue.Error(),
	}}
}

func (b *Backup) hasOverdue() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.expiryNotices()) > 0
}

// awaitAgreedTime waits up to catchUpTimeout for a majority to agree on the time.
func (s *session) awaitAgreedTime(ctx context.Context) (now time.Time, agreed bool) {
	_, _ = retry.Within(ctx, catchUpTimeout, pollInterval/4, func() (bool, error) {
		now, agreed = s.b.o.Now()
		return agreed, nil
	})
	return now, agreed
}

// configIsCurrent reports whether this session's backup settings are known to equal the leader's. A
// member that returns after an outage has outdated settings until it has read the log entries that
// it missed. configIsCurrent waits up to catchUpTimeout for the member to catch up.
func (s *session) configIsCurrent(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	o := &s.b.o
	var chosen paxos.Instance
	var known bool
	err := retry.Until(ctx, pollInterval/4, func() bool {
		if !known {
			chosen, known = o.CaughtUp()
		}
		return known && o.ConfigThrough() >= chosen
	})
	return err == nil && o.Config() == s.config
}

// untilDue returns the time until the next scheduled full backup, based on when the last backup was
// completed. It reads that completion time from both the cluster's time and the store's clock, and
// uses the later value. The store's clock alone is not enough. If it is behind, a backup that
// started at backup.time can appear to have finished before backup.time, and would be repeated.
// A completion time far in the future is ignored, because it would suspend the backups until then.
func (s *session) untilDue(newest archive.FullBackup) time.Duration {
	now, last := s.b.now(), newest.Completed
	if last.Sub(now) > maxIdle {
		last = time.Time{}
	}
	if s.copied.After(last) {
		last = s.copied
	}
	return s.config.NextFull(last).Sub(now)
}

// idleFor returns the time until the next full backup or the next retry of a test restore.
func (s *session) idleFor(newest archive.FullBackup) time.Duration {
	left := s.untilDue(newest)
	if again := time.Until(s.nextTestRestoreAt); again > 0 {
		left = min(left, again)
	}
	return min(max(left, minIdle), maxIdle)
}

// replacementsPerHour limits how many unscheduled full backups are taken to replace an unusable
// backup. Without the limit, such backups could fill the target, for example if the store loses
// every upload, or if consistency checks keep repairing rows.
const replacementsPerHour = 10

// replacement tracks whether an unscheduled full backup is needed. One is needed if the newest full
// backup cannot restore the latest archived point in time, or was taken before backup.public_key
// last changed. It is safe for concurrent use.
type replacement struct {
	mu     sync.Mutex
	needed bool
	recent []time.Time
}

func (r *replacement) set(needed bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.needed = needed
}

func (r *replacement) pending() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.needed
}

func (r *replacement) due() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.recent = slices.DeleteFunc(r.recent, func(t time.Time) bool { return time.Since(t) > time.Hour })
	return r.needed && len(r.recent) < replacementsPerHour
}

func (r *replacement) done() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.recent = append(r.recent, time.Now())
}
