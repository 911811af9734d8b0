package archive

import (
	"context"
	"errors"
	"slices"
	"time"
)

// abandonedAfter is how long Sweep keeps the uploaded parts of an unfinished full backup, counted
// from the upload of the most recent part.
const abandonedAfter = 12 * time.Hour

// errUploadStalled aborts a full backup whose upload has stalled. If the upload continued, Sweep
// could consider the backup abandoned, and delete its parts.
var errUploadStalled = errors.New("the upload has stalled for too long")

// Sweep deletes the objects that the retention policy no longer requires, and the parts of
// abandoned full backups. A majority of the members must agree on the time now.
func (a *Archive) Sweep(ctx context.Context, r Retention, now time.Time) error {
	v, err := a.Inventory(ctx)
	if err != nil {
		return err
	}
	e := v.expiry(r, now)
	for _, c := range e.longTerm {
		if v.longTerm[c.ID] {
			continue
		}
		if err := a.store.Put(ctx, longTermPath(c.ID), nil); err != nil {
			return err
		}
	}
	manifests := map[string]FullBackup{}
	for _, c := range e.old {
		manifests[c.path()] = c
	}
	for _, path := range slices.Concat(v.expired(e), v.abandoned(now), v.replaced(), v.obsoleteMarkers()) {
		if err := a.deleteAll(ctx, []string{path}); err != nil {
			return err
		}
		if c, ok := manifests[path]; ok && r.Deleted != nil {
			r.Deleted(c)
		}
	}
	return nil
}

func (a *Archive) deleteAll(ctx context.Context, paths []string) error {
	for _, path := range paths {
		a.keyCache.remove(path)
		if err := a.store.Delete(ctx, path); err != nil {
			return err
		}
	}
	return nil
}

// expiry classifies the full backups of an archive according to the retention policy.
type expiry struct {
	old      []FullBackup // backups to delete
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

// expired returns the objects to delete. They are ordered so that the archive stays consistent if
// the deletion is interrupted.
func (v *Inventory) expired(e expiry) []string {
	if e.recent == nil {
		return nil
	}
	kept := map[string]bool{}
	for _, c := range slices.Concat(e.longTerm, e.recent) {
		kept[c.ID] = true
	}
	var paths []string
	for _, r := range v.completions {
		if r.backup.Through <= e.recent[0].Through && !kept[r.backup.ID] {
			paths = append(paths, r.path())
		}
	}
	for _, c := range e.old {
		paths = append(append(paths, c.path()), partPaths(v.parts[c.name()])...)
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
	return append(paths, v.expiredLog(e)...)
}

// expiredLog returns the log objects and their markers that can be deleted, because no retained
// backup needs them.
func (v *Inventory) expiredLog(e expiry) []string {
	needed := e.recent[0].Next
	for _, c := range e.recent {
		needed = min(needed, c.Next)
	}
	var paths []string
	for _, s := range v.spans {
		if s.Last < needed && !slices.ContainsFunc(e.longTerm, func(c FullBackup) bool { return s.Last >= c.Next && s.First <= c.Through }) {
			paths = append(paths, s.path())
		}
	}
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

// abandoned returns the parts that have no manifest and are no longer being uploaded.
func (v *Inventory) abandoned(now time.Time) []string {
	complete := map[string]bool{}
	for _, c := range v.FullBackups {
		complete[c.name()] = true
	}
	var paths []string
	for backup, parts := range v.parts {
		if !complete[backup] && !slices.ContainsFunc(parts, func(o Object) bool { return now.Sub(o.Time) <= abandonedAfter }) {
			paths = append(paths, partPaths(parts)...)
		}
	}
	return paths
}

// replaced returns the damaged log objects whose instances are covered by other objects.
func (v *Inventory) replaced() []string {
	var paths []string
	for _, s := range v.spans {
		if v.spanDefect(s) != nil && v.contiguousFrom(v.Spans(), s.First).last >= s.Last {
			paths = append(paths, s.path())
		}
	}
	return paths
}

func partPaths(parts []Object) []string {
	paths := make([]string, len(parts))
	for n, o := range parts {
		paths[n] = dataFolder + "/" + o.Name
	}
	return paths
}
