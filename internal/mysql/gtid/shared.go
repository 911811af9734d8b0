package gtid

import (
	"iter"
	"slices"
	"sync"
	"sync/atomic"
)

// A cluster's GTID set gains a source with each crashed master, and never loses one. Only a few sources still
// change. A large set therefore keeps the others in an immutable part, which its clones share. Copying such sets
// and comparing them takes time only for the sources that have changed.

const (
	// maxOwn is the number of sources outside the shared part beyond which Add and Clone build a new shared part.
	maxOwn = 32
	// maxComparisons limits the comparisons that a shared part remembers. At the limit, it forgets all.
	maxComparisons = 16
)

// shared is the immutable part of a set.
type shared struct {
	id        uint64
	sources   map[Source]*intervals
	count     uint64 // see Set.Count
	intervals int    // see Set.Intervals

	mu        sync.Mutex
	differing map[uint64][]Source // the results of differingFrom, by the ID of the other part
}

var lastSharedID atomic.Uint64

// share returns a copy of s that has all sources in a new shared part.
func (s *Set) share() *Set {
	part := &shared{id: lastSharedID.Add(1), sources: map[Source]*intervals{}, count: s.Count(), intervals: s.Intervals()}
	for iv := range s.each {
		if s.sources[iv.source] == iv {
			iv = iv.clone()
		}
		part.sources[iv.source] = iv
	}
	return &Set{shared: part}
}

func (p *shared) find(src Source) *intervals {
	if p == nil {
		return nil
	}
	return p.sources[src]
}

// differingFrom returns the sources of p for which o has other intervals or none.
func (p *shared) differingFrom(o *shared) []Source {
	if p == o {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	found, known := p.differing[o.id]
	if known {
		return found
	}
	for src, iv := range p.sources {
		if theirs := o.sources[src]; theirs == nil || !slices.Equal(iv.list, theirs.list) {
			found = append(found, src)
		}
	}
	if p.differing == nil || len(p.differing) == maxComparisons {
		p.differing = map[uint64][]Source{}
	}
	p.differing[o.id] = found
	return found
}

// each yields all sources of the set, in no order.
func (s *Set) each(yield func(*intervals) bool) {
	if s == nil {
		return
	}
	for _, iv := range s.sources {
		if len(iv.list) > 0 && !yield(iv) {
			return
		}
	}
	if s.shared == nil {
		return
	}
	for src, iv := range s.shared.sources {
		if s.sources[src] == nil && !yield(iv) {
			return
		}
	}
}

func (s *Set) isShared() bool { return s != nil && s.shared != nil }

// notKnownIn yields the sources of s, except for some that have the same intervals in o. It may repeat a source.
func (s *Set) notKnownIn(o *Set) iter.Seq[*intervals] {
	if !s.isShared() || !o.isShared() {
		return s.each
	}
	return func(yield func(*intervals) bool) {
		visit := func(src Source) bool {
			iv := s.find(src)
			return iv == nil || yield(iv)
		}
		for _, own := range []map[Source]*intervals{s.sources, o.sources} {
			for src := range own {
				if !visit(src) {
					return
				}
			}
		}
		for _, src := range s.shared.differingFrom(o.shared) {
			if !visit(src) {
				return
			}
		}
	}
}

// A server needs time for each interval when it prints a set. Periodic checks therefore read a large set less often.
const (
	intervalsPerPeriod = 256
	// maxPeriods limits how late such a check can be. Beyond it, the server's work grows with the set again.
	maxPeriods = 10
)

// ReadPeriods returns after how many of its usual periods a check should read the set from a server again. The
// result is 1 unless the set is large.
func (s *Set) ReadPeriods() int { return min(1+s.Intervals()/intervalsPerPeriod, maxPeriods) }
