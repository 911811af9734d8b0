package archive

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/phxsql/phxsql/paxos"
)

// Reach returns where the log leads from a copy, and whether that is far enough for the copy to be
// of use.
func (c Copy) Reach(spans []Span) (last paxos.Instance, gap *GapError, ok bool) {
	list, gap := Chain(spans, c.Next)
	if last = c.Next - 1; len(list) > 0 {
		last = list[len(list)-1].Last
	}
	return last, gap, last >= c.Through
}

// Keep says what may go, so that every moment from the horizon on can still be had that could be
// before: the first copies, so many of them, and the log before an instance. Copies are in the
// order of listings.
func Keep(copies []Copy, spans []Span, horizon time.Time) (old int, needed paxos.Instance) {
	old = -1
	for n, c := range copies {
		if c.Newest.After(horizon) {
			continue
		}
		if _, _, ok := c.Reach(spans); ok {
			old = n
		}
	}
	if old < 0 {
		return 0, 0
	}
	needed = copies[old].Next
	for _, c := range copies[old:] {
		needed = min(needed, c.Next)
	}
	return old, needed
}

// strayFor is after how long the data of a copy that was never completed go, counted from the
// newest ones.
const strayFor = 12 * time.Hour

// errSlow refuses a copy whose data may be taken for those of one that was given up.
var errSlow = errors.New("the copy has stood still for too long")

// Sweep deletes what Keep gives up, and what unfinished copies have left. It returns the copies
// that are left.
func (a *Archive) Sweep(ctx context.Context, horizon, now time.Time) ([]Copy, error) {
	copies, err := a.Copies(ctx)
	if err != nil {
		return nil, err
	}
	spans, err := a.Spans(ctx, 1)
	if err != nil {
		return nil, err
	}
	old, needed := Keep(copies, spans, horizon)
	for _, c := range copies[:old] { // what makes it a copy goes first: a half one is none
		if err := a.store.Delete(ctx, copiesFolder+"/"+c.name()); err != nil {
			return nil, err
		}
	}
	if err := a.sweepData(ctx, copies[:old], copies[old:], now); err != nil {
		return nil, err
	}
	for _, s := range spans {
		if s.Last >= needed {
			break
		}
		if err := a.DeleteLog(ctx, s); err != nil {
			return nil, err
		}
	}
	return copies[old:], nil
}

// sweepData deletes the data of old copies, and those that never became a copy.
func (a *Archive) sweepData(ctx context.Context, old, kept []Copy, now time.Time) error {
	goes := map[string]bool{}
	for _, c := range old {
		goes[c.name()] = true
	}
	for _, c := range kept {
		goes[c.name()] = false
	}
	names, newest := map[string][]string{}, map[string]time.Time{}
	for o, err := range a.store.List(ctx, dataFolder, "") {
		if err != nil {
			return err
		}
		of := o.Name[:max(0, strings.LastIndexByte(o.Name, '.'))]
		if gone, known := goes[of]; gone || !known {
			names[of] = append(names[of], o.Name)
		}
		if o.Time.After(newest[of]) {
			newest[of] = o.Time
		}
	}
	for of, parts := range names {
		if !goes[of] && now.Sub(newest[of]) <= strayFor {
			continue // it may be on its way
		}
		for _, name := range parts {
			if err := a.store.Delete(ctx, dataFolder+"/"+name); err != nil {
				return err
			}
		}
	}
	return nil
}

// Range is a stretch of moments that can be restored.
type Range struct {
	From, To time.Time
	Copies   int            // that it can begin with
	Last     paxos.Instance // where it ends
}

// Ranges returns the stretches of moments that copies and the log give, the oldest first.
func Ranges(copies []Copy, spans []Span, current Current) []Range {
	var ranges []Range
	for _, c := range copies {
		last, gap, ok := c.Reach(spans)
		if !ok {
			continue // the log that it needs is not there yet
		}
		to := c.Newest
		for _, s := range spans {
			if s.Last == last && s.Newest.After(to) {
				to = s.Newest
			}
		}
		if gap == nil && last >= current.Through && current.At.After(to) {
			to = current.At
		}
		if n := len(ranges); n > 0 && ranges[n-1].Last == last {
			ranges[n-1].Copies++
			continue
		}
		ranges = append(ranges, Range{From: c.Newest, To: to, Copies: 1, Last: last})
	}
	return ranges
}

// Contents is what a store has of one cluster.
type Contents struct {
	Cluster   string
	Ranges    []Range
	Copies    []Copy
	CopyBytes int64 // in the store
	LogBytes  int64
}

// Contents looks what there is. It needs no key.
func (a *Archive) Contents(ctx context.Context) (Contents, error) {
	c := Contents{Cluster: a.Cluster}
	current, err := a.Current(ctx)
	if err != nil {
		return c, err
	}
	if c.Copies, err = a.Copies(ctx); err != nil {
		return c, err
	}
	spans, err := a.Spans(ctx, 1)
	if err != nil {
		return c, err
	}
	for _, s := range spans {
		c.LogBytes += s.Size
	}
	for o, err := range a.store.List(ctx, dataFolder, "") {
		if err != nil {
			return c, err
		}
		c.CopyBytes += o.Size
	}
	c.Ranges = Ranges(c.Copies, spans, current)
	return c, nil
}
