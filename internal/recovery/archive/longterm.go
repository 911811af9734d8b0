package archive

import (
	"fmt"
	"slices"
	"time"
)

// Retention is the policy that determines what Archive.Sweep keeps.
type Retention struct {
	// Horizon is the oldest point in time that must be restorable.
	Horizon time.Time
	// Daily, Weekly and Monthly select the long-term backups, which are kept even if they are older
	// than Horizon. For example, Daily = 7 keeps the first full backup of each of the latest 7 days
	// that have a backup. Weekly counts ISO weeks.
	Daily, Weekly, Monthly int
	// Zone is the time zone in which days, weeks and months begin. Nil means UTC.
	Zone *time.Location
	// Deleted, if set, is called for each full backup as soon as its manifest has been deleted.
	Deleted func(FullBackup)
}

// longTerm returns the IDs of the usable full backups that Daily, Weekly and Monthly retain. A
// backup that a wrong clock has dated in the future does not take the place of another.
func (r Retention) longTerm(all []Coverage, now time.Time) map[string]bool {
	zone := r.Zone
	if zone == nil {
		zone = time.UTC
	}
	ids := map[string]bool{}
	keep := func(count int, period func(time.Time) string) {
		var firsts []string
		seen := map[string]bool{}
		for _, c := range all {
			if p := period(c.Newest.In(zone)); !c.To.IsZero() && c.Newest.Sub(now) <= maxClockSkew && !seen[p] {
				seen[p], firsts = true, append(firsts, c.ID)
			}
		}
		for _, id := range firsts[max(len(firsts)-count, 0):] {
			ids[id] = true
		}
	}
	keep(r.Daily, func(t time.Time) string { return t.Format(time.DateOnly) })
	keep(r.Weekly, func(t time.Time) string {
		year, week := t.ISOWeek()
		return fmt.Sprint(year, week)
	})
	keep(r.Monthly, func(t time.Time) string { return t.Format("2006-01") })
	return ids
}

// longTermPath returns the path of an empty marker object, which identifies a full backup as
// long-term. A long-term backup is kept even after the later log has expired and been deleted.
// Without the marker, the deleted log would be reported as a gap.
func longTermPath(id string) string { return copiesFolder + "/" + longTermPrefix + id }

// LongTerm returns the usable full backups that are kept without the later log, oldest first. Each
// of these backups can restore only its own point in time, FullBackup.Newest.
func (v *Inventory) LongTerm() []Coverage {
	return slices.DeleteFunc(v.Coverage(), func(c Coverage) bool { return !v.longTerm[c.ID] || c.To.IsZero() })
}
