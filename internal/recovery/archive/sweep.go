package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/phxsql/phxsql/paxos"
)

// abandonedAfter is how long Sweep keeps the uploaded parts of an unfinished full backup, counted
// from the upload of the most recent part.
const abandonedAfter = 12 * time.Hour

// errUploadStalled aborts a full backup whose upload has stalled. If the upload continued, Sweep
// could consider the backup abandoned, and delete its parts.
var errUploadStalled = errors.New("the upload has stalled for too long")

// Sweep deletes the objects that the retention policy no longer requires, and the parts of
// abandoned full backups. A majority of the members must agree on the time now.
//
// A backup that the store refuses to delete stays restorable. Sweep then deletes what it can, and returns
// an OverdueError. If only other objects are refused, it returns ErrLocked.
func (a *Archive) Sweep(ctx context.Context, r Retention, now time.Time) error {
	v, err := a.Inventory(ctx)
	if err != nil {
		return err
	}
	return v.Sweep(ctx, r, now)
}

// NeedsSweep reports whether Sweep would change the backups or the defects that an inventory shows.
func (v *Inventory) NeedsSweep(r Retention, now time.Time) bool {
	e := v.expiry(r, now)
	unmarked := slices.ContainsFunc(e.longTerm, func(c FullBackup) bool { return !v.longTerm[c.ID] })
	return unmarked || len(e.old)+len(v.abandoned(now))+len(v.replaced())+len(v.obsoleteMarkers()) > 0
}

// SweepRecords is the part of Sweep that needs no inventory: it deletes the earlier contents of the
// records. Those that are still locked are left for a later call.
func (a *Archive) SweepRecords(ctx context.Context) error {
	for _, r := range a.records() {
		if err := a.deleteAll(ctx, r.superseded(ctx)); err != nil && !errors.Is(err, ErrLocked) {
			return err
		}
	}
	return nil
}

// Sweep is like Archive.Sweep, for an inventory that has just been taken.
func (v *Inventory) Sweep(ctx context.Context, r Retention, now time.Time) error {
	a, e := v.archive, v.expiry(r, now)
	for _, c := range e.longTerm {
		if v.longTerm[c.ID] {
			continue
		}
		if err := a.store.Put(ctx, longTermPath(c.ID), nil); err != nil {
			return err
		}
	}
	var locked error
	for _, c := range e.old {
		switch err := v.deleteManifest(ctx, c); {
		case errors.Is(err, ErrLocked):
			locked, e.locked = cmp.Or(locked, err), append(e.locked, c)
		case err != nil:
			return err
		case r.Deleted != nil:
			r.Deleted(c)
		}
	}
	for _, paths := range v.garbage(ctx, e, now) {
		if err := a.deleteAll(ctx, paths); errors.Is(err, ErrLocked) {
			locked = cmp.Or(locked, err)
		} else if err != nil {
			return err
		}
	}
	if len(e.locked) > 0 {
		return &OverdueError{e.locked, locked}
	}
	return locked
}

// OverdueError means that a store refuses to delete expired full backups.
type OverdueError struct {
	backups []FullBackup // oldest first
	err     error
}

func (e *OverdueError) Error() string {
	return fmt.Sprintf("expired full backups (%d) cannot be deleted; the oldest is %v", len(e.backups), e.backups[0].failed(e.err))
}

// Unwrap returns a refusal, which is ErrLocked.
func (e *OverdueError) Unwrap() error { return e.err }

// deleteManifest removes a backup from the list. Its completion marker is deleted first, so that the
// manifest does not appear to be lost after an interruption.
func (v *Inventory) deleteManifest(ctx context.Context, c FullBackup) error {
	if marker, ok := v.completionOf(c); ok {
		if err := v.archive.store.Delete(ctx, marker.path()); err != nil {
			return err
		}
	}
	return v.archive.deleteAll(ctx, pathsOf(c.path()))
}

// garbage returns the objects that nothing needs once the expired manifests are deleted. The long
// sequences begin with their oldest object, whose lock expires first.
func (v *Inventory) garbage(ctx context.Context, e expiry, now time.Time) []pathSeq {
	a := v.archive
	var all []pathSeq
	for _, c := range e.old {
		if !slices.Contains(e.locked, c) {
			all = append(all, a.partsOf(ctx, c.name()))
		}
	}
	if e.recent != nil {
		all = append(all, v.expiredLog(ctx, e), pathsOf(v.expiredMarkers(e)...))
	}
	for _, name := range v.abandoned(now) {
		all = append(all, a.partsOf(ctx, name))
	}
	all = append(all, pathsOf(v.replaced()...), pathsOf(v.obsoleteMarkers()...))
	for _, r := range a.records() {
		all = append(all, r.superseded(ctx))
	}
	return all
}

// expiry classifies the full backups of an archive according to the retention policy.
type expiry struct {
	old      []FullBackup // backups to delete
	locked   []FullBackup // those of them that the store has refused to delete
	longTerm []FullBackup // backups kept with only the log entries needed to make them consistent
	recent   []FullBackup // backups kept with all later log entries; the first of them is the newest usable backup before Retention.Horizon
}

// expiry applies a retention policy. A backup has two times: FullBackup.Newest from the masters'
// clocks, and FullBackup.Completed from the store's. Either clock can have been behind, so a backup
// replaces the earlier ones only when both times have passed the horizon.
func (v *Inventory) expiry(r Retention, now time.Time) (e expiry) {
	all := v.Coverage()
	selected := r.longTerm(all, now)
	for n, c := range all {
		if !later(c.Newest, c.Completed).After(r.Horizon) && !c.To.IsZero() {
			e.recent = v.FullBackups[n:]
		}
	}
	if e.recent == nil {
		return e
	}
	for _, c := range v.FullBackups[:len(all)-len(e.recent)] {
		if selected[c.ID] {
			e.longTerm = append(e.longTerm, c)
		} else {
			e.old = append(e.old, c)
		}
	}
	return e
}

// firstNeeded returns the instance from which the whole log is kept.
func (e expiry) firstNeeded() paxos.Instance {
	needed := e.recent[0].Next
	for _, c := range slices.Concat(e.locked, e.recent) {
		needed = min(needed, c.Next)
	}
	return needed
}

// expiredLog lists the log objects that no retained backup needs.
func (v *Inventory) expiredLog(ctx context.Context, e expiry) pathSeq {
	needed := e.firstNeeded()
	return func(yield func(string, error) bool) {
		for s, err := range v.archive.eachSpan(ctx, 0) {
			if err == nil && slices.ContainsFunc(e.longTerm, func(c FullBackup) bool { return s.Last >= c.Next && s.First <= c.Through }) {
				continue
			}
			if s.Last >= needed || !yield(s.path(), err) {
				return
			}
		}
	}
}

// expiredMarkers returns the markers that describe no retained backup or log.
func (v *Inventory) expiredMarkers(e expiry) []string {
	kept := map[string]bool{}
	for _, c := range slices.Concat(e.locked, e.longTerm, e.recent) {
		kept[c.ID] = true
	}
	var paths []string
	for _, r := range v.completions {
		if r.backup.Through <= e.recent[0].Through && !kept[r.backup.ID] {
			paths = append(paths, r.path())
		}
	}
	for id := range v.longTerm {
		if !kept[id] {
			paths = append(paths, longTermPath(id))
		}
	}
	for _, k := range v.keyMarkers {
		if !kept[k.backupID] {
			paths = append(paths, k.path())
		}
	}
	needed := e.firstNeeded()
	for _, r := range v.repairs {
		if r.Instance < needed && !slices.ContainsFunc(e.longTerm, func(c FullBackup) bool { return r.Instance >= c.Next }) {
			paths = append(paths, r.path())
		}
	}
	for _, c := range v.clockSteps {
		if c.instance < needed {
			paths = append(paths, c.path())
		}
	}
	return paths
}

// abandoned returns the names of the backups that have no manifest and are no longer being uploaded.
func (v *Inventory) abandoned(now time.Time) []string {
	complete := map[string]bool{}
	for _, c := range v.FullBackups {
		complete[c.name()] = true
	}
	var names []string
	for backup, parts := range v.parts {
		if !complete[backup] && now.Sub(parts.newest) > abandonedAfter {
			names = append(names, backup)
		}
	}
	return names
}

// replaced returns the damaged log objects whose instances are covered by other objects.
func (v *Inventory) replaced() []string {
	var paths []string
	for _, s := range v.suspect {
		if v.isReplaced(s) {
			paths = append(paths, s.path())
		}
	}
	return paths
}
