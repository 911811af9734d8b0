package archive

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/paxos"
)

// ErrNoBackup means that an archive has no full backup.
var ErrNoBackup = errors.New("the archive has no full backup")

const listHint = "'phxsql backup list' shows the points in time that can be restored"

// contiguousLog is the archived log from a starting instance up to the first gap.
type contiguousLog struct {
	spans []Span
	last  paxos.Instance
	to    time.Time // every commit up to this time is included
	gap   *GapError // the first gap; nil if the spans reach the end of the archive
}

func (v *Inventory) contiguousFrom(spans []Span, next paxos.Instance) contiguousLog {
	r := contiguousLog{last: next - 1}
	r.spans, r.gap = Chain(spans, next)
	if n := len(r.spans); n > 0 {
		r.last, r.to = r.spans[n-1].Last, r.spans[n-1].Newest
	}
	if r.gap == nil && r.last < v.end() {
		r.gap = &GapError{r.last + 1, v.end()}
	}
	r.to = later(r.to, v.keys.completeUntil(r.last))
	if r.last >= v.Progress.Through {
		r.to = later(r.to, v.Progress.At)
	}
	for _, c := range v.FullBackups {
		if c.Through <= r.last {
			r.to = later(r.to, c.Newest)
		}
	}
	return r
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

// Coverage describes the points in time that one full backup and the log can restore. These points
// range from FullBackup.Newest to Coverage.To.
type Coverage struct {
	FullBackup
	// To is zero if the backup is unusable.
	To time.Time
	// Limit explains why points after To cannot be restored. It is nil if To is the end of the
	// archive.
	Limit error
}

// Coverage returns the coverage of each full backup, oldest first.
func (v *Inventory) Coverage() []Coverage {
	spans := v.intact()
	all := make([]Coverage, len(v.FullBackups))
	for n, c := range v.FullBackups {
		all[n] = v.cover(c, spans)
	}
	return all
}

func (v *Inventory) cover(c FullBackup, spans []Span) Coverage {
	if err := v.copyDefect(c); err != nil {
		return Coverage{FullBackup: c, Limit: c.failed(err)}
	}
	log := v.contiguousFrom(spans, c.Next)
	cover := Coverage{FullBackup: c, To: log.to}
	if log.gap != nil {
		cover.Limit = log.gap
	}
	repaired := c.Through
	if r, ok := v.completionOf(c); ok {
		repaired = r.repaired
	}
	for _, r := range v.repairs {
		if r.Instance > repaired && (cover.Limit == nil || r.Exact.Before(cover.To)) {
			cover.Limit = (&InexactError{r})
			if r.Exact.Before(cover.To) {
				cover.To = r.Exact
			}
		}
	}
	if log.last < c.Through || cover.To.Before(c.Newest) {
		cover.To = time.Time{}
	}
	return cover
}

// check returns an error that explains why the backup cannot restore the point in time m, or nil if
// it can. The caller must ensure that m is not earlier than the backup.
func (c Coverage) check(m RecoveryTarget) error {
	switch {
	case c.To.IsZero(), m.latest():
		return c.Limit
	case !m.At.After(c.To):
		return nil
	case c.Limit != nil:
		return c.Limit
	}
	return endsBefore(c.To, m)
}

func endsBefore(end time.Time, m RecoveryTarget) error {
	return hint.Add(fmt.Errorf("the archive ends at %s, before %v", RecoveryTarget{At: end}, m),
		"if the cluster is running and the time is only seconds ago, repeat the command; --latest restores everything that the archive contains")
}

// Candidates returns the full backups that can restore a point in time, newest first. If there are
// none, it returns an error that explains why.
//
// The point in time can be "just before this GTID" (RecoveryTarget.Before). The result may then
// include backups that are too new, because they already contain that transaction. Candidates
// cannot detect this, because it reads neither the manifests nor the log.
func (v *Inventory) Candidates(m RecoveryTarget) ([]Coverage, error) {
	if len(v.FullBackups) == 0 {
		return nil, ErrNoBackup
	}
	var usable []Coverage
	reason := TooEarly(m)
	for _, c := range v.Coverage() {
		if !m.At.IsZero() && c.Newest.After(m.At) {
			continue
		}
		if reason = c.check(m); reason == nil {
			usable = append(usable, c)
		}
	}
	if len(usable) == 0 {
		return nil, reason
	}
	slices.Reverse(usable)
	return usable, nil
}

// TooEarly returns the error for a point in time that precedes every usable full backup.
func TooEarly(m RecoveryTarget) error {
	return hint.Add(fmt.Errorf("the archive has no usable full backup from before this point in time (%v)", m), listHint)
}

// CheckLatest checks that the latest point in the archive can be restored. If it cannot,
// CheckLatest returns the reason.
func (v *Inventory) CheckLatest() error {
	_, err := v.Candidates(RecoveryTarget{})
	return err
}

// Range is an interval in which every point in time can be restored.
type Range struct{ From, To time.Time }

// Ranges returns the intervals that can be restored, oldest first. It omits long-term backups: the
// daily, weekly and monthly backups that are kept although the log after them has been deleted.
// LongTerm lists those backups.
func (v *Inventory) Ranges() []Range {
	all := slices.DeleteFunc(v.Coverage(), func(c Coverage) bool { return c.To.IsZero() || v.longTerm[c.ID] })
	slices.SortFunc(all, func(a, b Coverage) int { return a.Newest.Compare(b.Newest) })
	var ranges []Range
	for _, c := range all {
		if n := len(ranges) - 1; n >= 0 && !c.Newest.After(ranges[n].To) {
			ranges[n].To = later(ranges[n].To, c.To)
		} else {
			ranges = append(ranges, Range{c.Newest, c.To})
		}
	}
	return ranges
}
