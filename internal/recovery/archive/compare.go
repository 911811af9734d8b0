package archive

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

// Relation is how an archive relates to a member's log.
type Relation int

// Values of Relation.
const (
	// Unverified means that the archive could not be compared with the member's log, for example
	// because the archive is empty, or ends before the member's log begins.
	Unverified Relation = iota
	// Prefix means that the archived log is a prefix of the member's log.
	Prefix
	// Ahead means that the archive has instances that the member does not have yet.
	Ahead
	// Diverged means that the archive and the member's log have different values for an instance.
	Diverged
)

// Comparison is the result of Archive.Compare.
type Comparison struct {
	Relation Relation
	// At depends on Relation. For Ahead, it is the archive's last instance. For Diverged, the two
	// logs differ at or before this instance.
	At paxos.Instance
}

// Compare determines whether the archive holds the same history as a member's log. It needs no
// decryption key, because it uses only unencrypted data. First it checks the fingerprint of the
// archived log (Progress.Anchor). For log objects that the fingerprint does not cover, it checks
// the commit times in the objects' names.
func (a *Archive) Compare(ctx context.Context, log journal.Log) (Comparison, error) {
	current, err := a.current(ctx)
	if err != nil && !IsLost(err) {
		return Comparison{}, err
	}
	spans, err := a.Spans(ctx, max(log.First(), 2)-1)
	if err != nil {
		return Comparison{}, err
	}
	result, err := compareAnchor(log, current.Anchor)
	if err != nil || result.Relation == Diverged {
		return result, err
	}
	byTime, err := compareTimes(log, spans, result.At)
	if err != nil || byTime.Relation == Diverged {
		return byTime, err
	}
	end := current.End
	if n := len(spans); n > 0 {
		end = max(end, spans[n-1].Last)
	}
	if end > log.Chosen() {
		return Comparison{Ahead, end}, nil
	}
	return Comparison{Relation: max(result.Relation, byTime.Relation)}, nil
}

// Anchor returns the anchor of the last archived instance, or the zero Anchor if the archive does
// not record it.
func (a *Archive) Anchor(ctx context.Context) (Anchor, error) {
	current, err := a.Progress(ctx)
	return current.Anchor, err
}

// Progress returns the record of how far the log has been archived. It returns the zero value if
// that record is missing or damaged.
func (a *Archive) Progress(ctx context.Context) (Progress, error) {
	current, err := a.current(ctx)
	if IsLost(err) {
		err = nil
	}
	return current, err
}

func compareAnchor(log journal.Log, a Anchor) (Comparison, error) {
	if a.First < log.First() || a.Last > log.Chosen() {
		return Comparison{}, nil
	}
	var readErr error
	digest, ok := a.digest(func(i paxos.Instance) (entrySum, bool) {
		e, err := log.Read(i)
		if err != nil {
			readErr = fmt.Errorf("read instance %d: %w", i, err)
		}
		return sumOf(e), err == nil
	})
	switch {
	case !ok:
		return Comparison{}, readErr
	case digest != a.Digest:
		return Comparison{Diverged, a.Last}, nil
	}
	return Comparison{Prefix, a.Last}, nil
}

// compareTimes tests whether archived log objects (spans) match a member's log. Each object's name
// contains a commit time. compareTimes compares that time with the latest commit time that the
// member's log has in the object's range of positions. It checks only objects that end after the
// given position, newest first, and stops at the first conclusive comparison.
//
// A comparison can be inconclusive. An object's name holds the latest commit time in the whole log
// up to the object's end, and that commit may be in an earlier object.
func compareTimes(log journal.Log, spans []Span, after paxos.Instance) (Comparison, error) {
	first, chosen := log.First(), log.Chosen()
	for n, s := range slices.Backward(spans) {
		if s.Last <= after {
			break
		}
		newest, err := newestCommit(log, max(s.First, first), min(s.Last, chosen))
		if err != nil {
			return Comparison{}, err
		}
		switch whole := s.First >= first && s.Last <= chosen; {
		case newest.After(s.Newest), whole && newest.Before(s.Newest) && timeIsOwnCommit(s, spans[:n]):
			return Comparison{Diverged, min(s.Last, chosen)}, nil
		case !newest.IsZero() && newest.Equal(s.Newest):
			return Comparison{Prefix, s.Last}, nil
		case len(spans)-n >= maxCompared:
			return Comparison{}, nil
		}
	}
	return Comparison{}, nil
}

// maxCompared limits the spans that compareTimes reads.
const maxCompared = 1024

// timeIsOwnCommit reports whether the commit time in the name of log object s certainly comes from
// a transaction in s. A name holds the latest commit time in the whole log up to the object's end,
// so that time can also come from an earlier object. The given list of earlier objects rules this
// out if it includes the object directly before s, and all times in the list are earlier than the
// time of s.
func timeIsOwnCommit(s Span, earlier []Span) bool {
	return slices.ContainsFunc(earlier, func(p Span) bool { return p.Last+1 == s.First }) &&
		!slices.ContainsFunc(earlier, func(p Span) bool { return !p.Newest.Before(s.Newest) })
}

func newestCommit(log journal.Log, first, last paxos.Instance) (newest time.Time, err error) {
	for i := first; i <= last; i++ {
		e, err := log.Read(i)
		if err != nil {
			return newest, fmt.Errorf("read instance %d: %w", i, err)
		}
		at, err := LatestCommitTime(e)
		if err != nil {
			return newest, err
		}
		newest = later(newest, at)
	}
	return newest, nil
}

// Continues reports whether a member's log may be used to fill a gap in the archive. It returns
// false if the objects before the gap belong to another history. The spans are a result of Archive.Spans.
func Continues(log journal.Log, spans []Span, gap *GapError) (bool, error) {
	spans = slices.DeleteFunc(slices.Clone(spans), func(s Span) bool { return s.Last >= gap.First || s.Last+1 < log.First() })
	c, err := compareTimes(log, spans, 0)
	return c.Relation != Diverged, err
}
