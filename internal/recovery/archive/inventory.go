package archive

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/phxsql/phxsql/paxos"
)

// Inventory describes the objects of an archive and the points in time that they can restore.
// Status reports, listings, checks, expiry and restores all use the Inventory to decide what is
// restorable.
//
// An Inventory is built from object names and sizes, and needs no decryption key. It therefore
// knows of corruption inside an object only if an earlier reader has reported it with MarkDamaged.
// Its size depends on the number of backups, keys and defects, but not on the number of intact objects.
type Inventory struct {
	FullBackups []FullBackup // full backups that have a manifest, oldest first
	Progress    Progress
	TestRestore TestRestore
	// CopyBytes and LogBytes are the stored sizes.
	CopyBytes, LogBytes int64
	Objects             int

	archive      *Archive
	keys         KeyHistory
	runs         map[string][]Span      // the ranges that intact log objects cover, in order, by the fingerprint of their keys
	suspect      []Span                 // the log objects that were known to be damaged when they were listed
	lastLogged   paxos.Instance         // the last instance of any log object
	parts        map[string]storedParts // by backup name
	completions  []completionMarker
	keyMarkers   []keyMarker
	repairs      []Repair
	clockSteps   []clockStep
	ignoresClock bool             // see IgnoreClockSteps
	longTerm     map[string]bool  // IDs of the full backups that are marked as long-term; see longTermPath
	marks        []string         // paths of the objects that have a damage marker, even if the marker is obsolete
	marked       []string         // those of them whose marker is in effect
	damaged      map[string]error // the known damage, by object path
	checked      bool             // whether the damage is the result of Check
	currentErr   error
}

// storedParts summarizes the data parts of a full backup.
type storedParts struct {
	count  int       // the number of parts before the first missing one
	bytes  int64     // their total size
	newest time.Time // when any part was last written
}

// Inventory lists the archive. An error means that the store failed, not that objects are missing.
func (a *Archive) Inventory(ctx context.Context) (*Inventory, error) { return a.inventory(ctx, nil) }

// inventory lists the archive. If checked is not nil, it holds the damage by object path, and replaces
// the damage markers.
func (a *Archive) inventory(ctx context.Context, checked map[string]error) (*Inventory, error) {
	v, err := a.list(ctx, checked)
	if errors.Is(err, errUnordered) || (err == nil && len(v.Defects()) > 0) {
		return a.list(ctx, checked) // list again: a listing is not atomic, and a writer may have merged or expired objects meanwhile
	}
	return v, err
}

// list builds the inventory by listing the archive's folders. The order keeps a concurrent upload
// from looking like a backup with missing objects. Writers store the log first, then a backup's
// data, and then its manifest. list reads the folders in the opposite order, so it finds everything
// that a listed manifest depends on.
func (a *Archive) list(ctx context.Context, checked map[string]error) (*Inventory, error) {
	v := a.emptyInventory()
	v.checked = checked != nil
	maps.Copy(v.damaged, checked)
	if v.Progress, v.currentErr = a.current(ctx); v.currentErr != nil && !IsLost(v.currentErr) {
		return nil, v.currentErr
	}
	var err error
	if v.TestRestore, err = a.TestRestore(ctx); err != nil {
		return nil, err
	}
	if err := v.listFolder(ctx, copiesFolder, v.addCopy); err != nil {
		return nil, err
	}
	if err := v.listFolder(ctx, dataFolder, v.addPart); err != nil {
		return nil, err
	}
	if v.keys, err = a.KeyHistory(ctx); err != nil {
		return nil, err
	}
	return v, v.listFolder(ctx, logFolder, v.addLog)
}

func (a *Archive) emptyInventory() *Inventory {
	return &Inventory{archive: a, runs: map[string][]Span{}, parts: map[string]storedParts{}, longTerm: map[string]bool{}, damaged: map[string]error{}}
}

func (v *Inventory) listFolder(ctx context.Context, folder string, add func(Object)) error {
	marks := map[string]Object{} // the damage markers seen so far; a marker is listed before the object that it describes
	for o, err := range v.archive.store.List(ctx, folder, "") {
		if err != nil {
			return err
		}
		v.Objects++
		if name, ok := strings.CutPrefix(o.Name, damagedPrefix); ok {
			marks[name], v.marks = o, append(v.marks, folder+"/"+name)
			continue
		}
		if mark, ok := marks[o.Name]; ok && !o.Time.After(mark.Time) {
			v.marked = append(v.marked, folder+"/"+o.Name)
			if !v.checked {
				v.damaged[folder+"/"+o.Name] = ErrDamaged
			}
		}
		add(o)
	}
	return nil
}

func (v *Inventory) addCopy(o Object) {
	if c, ok := parseCopy(o); ok {
		if o.Size <= int64(len(sealedNone)) {
			v.damaged[c.path()] = ErrDamaged
		}
		v.FullBackups = append(v.FullBackups, c)
		// If several backups end at the same instance, as happens in an idle cluster, sort them by
		// completion time. Their names do not sort chronologically.
		for n := len(v.FullBackups) - 1; n > 0 && v.FullBackups[n-1].Through == c.Through && v.FullBackups[n-1].Completed.After(c.Completed); n-- {
			v.FullBackups[n], v.FullBackups[n-1] = v.FullBackups[n-1], c
		}
	} else if r, ok := parseCompletionMarker(o.Name); ok {
		v.completions = append(v.completions, r)
	} else if id, ok := strings.CutPrefix(o.Name, longTermPrefix); ok {
		v.longTerm[id] = true
	} else if k, ok := parseKeyMarker(o.Name); ok {
		v.keyMarkers = append(v.keyMarkers, k)
	}
}

func (v *Inventory) addPart(o Object) {
	backup := o.Name[:max(0, strings.LastIndexByte(o.Name, '.'))]
	p := v.parts[backup]
	if dataFolder+"/"+o.Name == partName(backup, p.count+1) {
		p.count++
		p.bytes += o.Size
	}
	p.newest = later(p.newest, o.Time)
	v.parts[backup] = p
	v.CopyBytes += o.Size
}

func (v *Inventory) addLog(o Object) {
	if s, ok := parseSpan(o); ok {
		v.addSpan(s)
	} else if r, ok := parseRepair(o.Name); ok {
		v.repairs = append(v.repairs, r)
	} else if c, ok := parseClockStep(o.Name); ok {
		v.clockSteps = append(v.clockSteps, c)
	}
}

// addSpan adds a log object that ends no earlier than those before it.
func (v *Inventory) addSpan(s Span) {
	v.LogBytes += s.Size
	v.lastLogged = s.Last
	if v.spanDefect(s) != nil {
		v.suspect = append(v.suspect, s)
		return
	}
	key := v.keys.keyOf(s)
	runs, run := v.runs[key], Span{First: s.First, Last: s.Last, Newest: s.Newest}
	for len(runs) > 0 && runs[len(runs)-1].Last+1 >= run.First {
		run.First = min(run.First, runs[len(runs)-1].First)
		runs = runs[:len(runs)-1]
	}
	v.runs[key] = append(runs, run)
}

// IgnoreDamageMarkers makes the inventory disregard the damage that earlier readers recorded. It is
// meant for a caller that reads the objects itself: an operator may have replaced an object after
// it was marked as damaged.
func (v *Inventory) IgnoreDamageMarkers() { clear(v.damaged) }

// IgnoreRepairs allows a restore that lacks the row repairs which a consistency check has made
// outside the log (see Repair). The restored rows may then differ from the master's rows.
func (v *Inventory) IgnoreRepairs() { v.repairs = nil }

// IgnoreClockSteps allows a restore to a time to omit later transactions with earlier commit times.
func (v *Inventory) IgnoreClockSteps() { v.ignoresClock = true }

// intact returns the ranges of the log objects that are not known to be damaged.
func (v *Inventory) intact() []Span {
	spans := slices.DeleteFunc(slices.Clone(v.suspect), func(s Span) bool { return v.spanDefect(s) != nil })
	for _, key := range slices.Sorted(maps.Keys(v.runs)) {
		spans = append(spans, v.runs[key]...)
	}
	return spans
}

func (v *Inventory) spanDefect(s Span) error {
	if s.Size <= int64(len(sealedNone)) {
		return ErrDamaged
	}
	if len(v.damaged) == 0 {
		return nil
	}
	return v.damaged[s.path()]
}

// end returns the last instance that is known to have been archived.
func (v *Inventory) end() paxos.Instance {
	end := max(v.Progress.Through, v.Progress.End, v.lastLogged)
	if n := len(v.FullBackups); n > 0 {
		end = max(end, v.FullBackups[n-1].Through)
	}
	return end
}

// completionOf returns the marker that records the completion of a full backup. It returns false if
// the backup was made by an earlier release, which wrote no such markers.
func (v *Inventory) completionOf(c FullBackup) (completionMarker, bool) {
	for _, r := range v.completions {
		if r.backup.ID == c.ID {
			return r, true
		}
	}
	return completionMarker{}, false
}

// copyDefect returns what is wrong with the objects of a full backup, or nil.
func (v *Inventory) copyDefect(c FullBackup) error {
	if err := v.damaged[c.path()]; err != nil {
		return err
	}
	parts, stored := v.parts[c.name()].count, v.parts[c.name()].bytes
	r, known := v.completionOf(c)
	switch {
	case known && stored == r.stored:
		return nil
	case stored == int64(parts)*partSize: // the last part is missing: every stored part is full, but a complete backup ends with a shorter part
		return fmt.Errorf("part %d is missing: %w", parts+1, ErrNotFound)
	case known || stored <= int64(parts-1)*partSize:
		return fmt.Errorf("its parts have the wrong size: %w", ErrDamaged)
	}
	return nil
}

// Gaps returns the missing ranges of the log, from an instance to the end of the archive.
func (v *Inventory) Gaps(next paxos.Instance) []*GapError { return v.gaps(v.intact(), next) }

func (v *Inventory) gaps(spans []Span, next paxos.Instance) []*GapError {
	var gaps []*GapError
	for gap := v.contiguousFrom(spans, next).gap; gap != nil; gap = v.contiguousFrom(spans, gap.Last+1).gap {
		gaps = append(gaps, gap)
	}
	return gaps
}

// FirstNeeded returns the log instance from which the archived log must have no gap: the earliest
// instance at which the replay after a full backup starts. Long-term backups do not count, because
// they are kept without the later log.
func (v *Inventory) FirstNeeded() paxos.Instance {
	needed := v.end() + 1
	for _, c := range v.FullBackups {
		if !v.longTerm[c.ID] {
			needed = min(needed, c.Next)
		}
	}
	return needed
}

// Defects returns an error for each object that is known to be missing or damaged.
func (v *Inventory) Defects() []error {
	var defects []error
	present := append(v.intact(), v.suspect...)
	for _, c := range v.FullBackups {
		if err := v.copyDefect(c); err != nil {
			defects = append(defects, c.failed(err))
		} else if v.longTerm[c.ID] {
			if log := v.contiguousFrom(present, c.Next); log.last < c.Through {
				defects = append(defects, c.failed(log.gap))
			}
		}
	}
	for _, r := range v.completions {
		if v.lostManifest(r.backup) {
			defects = append(defects, r.backup.failed(fmt.Errorf("its manifest is missing: %w", ErrNotFound)))
		}
	}
	for _, s := range v.suspect {
		if err := v.spanDefect(s); err != nil && !v.isReplaced(s) {
			defects = append(defects, s.failed(err))
		}
	}
	for _, gap := range v.gaps(present, v.FirstNeeded()) {
		defects = append(defects, gap)
	}
	if len(v.FullBackups) > 0 && v.currentErr != nil {
		defects = append(defects, fmt.Errorf("the end of the log cannot be confirmed: %w", v.currentErr))
	}
	return defects
}

// isReplaced reports whether a log object is damaged, and intact objects contain its instances.
func (v *Inventory) isReplaced(s Span) bool {
	return errors.Is(v.spanDefect(s), ErrDamaged) && v.contiguousFrom(v.intact(), s.First).last >= s.Last
}

// lostManifest reports whether the manifest of a completed backup is missing although the backup
// has not expired. The completion marker alone does not prove this, because earlier releases leave
// that marker behind when they delete an expired backup. A backup counts as expired if its data is
// gone too, and no remaining backup is older.
func (v *Inventory) lostManifest(backup FullBackup) bool {
	if v.hasManifest(backup) {
		return false
	}
	_, hasData := v.parts[backup.name()]
	return hasData || len(v.FullBackups) == 0 || v.FullBackups[0].Through < backup.Through
}

// IsLost reports whether an error means that an object is missing or damaged, as opposed to a
// failure of the store or a wrong key.
func IsLost(err error) bool { return errors.Is(err, ErrNotFound) || errors.Is(err, ErrDamaged) }
