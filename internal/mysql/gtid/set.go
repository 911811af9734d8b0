package gtid

import (
	"iter"
	"math"
	"slices"
	"sort"
)

// Interval is the inclusive range of numbers from First to Last.
type Interval struct{ First, Last int64 }

// Set is a set of GTIDs. The zero value and a nil *Set are empty; a nil set is read-only. A Set
// must not be copied by value. Concurrent use is safe only while it is not modified.
type Set struct {
	shared *shared // nil in a small set
	// sources takes precedence over shared. A list is empty only if it hides a source of shared.
	sources map[Source]*intervals
	// newest caches the intervals of the source that most recently got a new GTID, because a master
	// keeps adding to the same source.
	newest *intervals
}

type intervals struct {
	source Source
	list   []Interval
}

func (iv *intervals) clone() *intervals {
	return &intervals{source: iv.source, list: slices.Clone(iv.list)}
}

// Add adds g to the set, and reports whether it was newly added. A GTID whose number is outside 1
// to MaxGNO is never added.
func (s *Set) Add(g GTID) bool {
	if g.GNO < 1 || g.GNO > MaxGNO {
		return false
	}
	if len(s.sources) > maxOwn {
		s.replace(s.share())
	}
	iv := s.at(g.Source)
	if n := len(iv.list); n > 0 && iv.list[n-1].Last+1 == g.GNO {
		iv.list[n-1].Last++
		return true
	}
	if iv.contains(g.GNO) {
		return false
	}
	iv.add(Interval{g.GNO, g.GNO})
	return true
}

// replace gives s the contents of o, which must not be used afterward.
func (s *Set) replace(o *Set) {
	s.shared = o.shared
	s.sources = o.sources
	s.newest = nil
}

// AddInterval puts a whole interval of a source into the set. An empty interval
// adds nothing.
func (s *Set) AddInterval(src Source, in Interval) {
	in.First, in.Last = max(in.First, 1), min(in.Last, MaxGNO)
	if in.First <= in.Last {
		s.at(src).add(in)
	}
}

// at returns the modifiable interval list of a source, and creates an empty list if the source is new. The
// caller must then add an interval, because a set must not contain an empty list.
func (s *Set) at(src Source) *intervals {
	if s.newest != nil && s.newest.source == src {
		return s.newest
	}
	iv := s.sources[src]
	if iv == nil {
		iv = &intervals{source: src}
		if inherited := s.shared.find(src); inherited != nil {
			iv.list = slices.Clone(inherited.list)
		}
		if s.sources == nil {
			s.sources = make(map[Source]*intervals)
		}
		s.sources[src] = iv
	}
	s.newest = iv
	return iv
}

// find returns the intervals of a source, or nil. It does not modify the set, so concurrent reads
// are safe.
func (s *Set) find(src Source) *intervals {
	if s == nil {
		return nil
	}
	iv := s.newest
	if iv == nil || iv.source != src {
		iv = s.sources[src]
	}
	if iv == nil {
		return s.shared.find(src)
	}
	if len(iv.list) == 0 {
		return nil
	}
	return iv
}

// Contains reports whether g is in the set.
func (s *Set) Contains(g GTID) bool {
	iv := s.find(g.Source)
	return iv != nil && iv.contains(g.GNO)
}

// ContainsSet reports whether every member of o is in s.
func (s *Set) ContainsSet(o *Set) bool {
	for theirs := range o.notKnownIn(s) {
		ours := s.find(theirs.source)
		if ours == nil || !ours.containsAll(theirs.list) {
			return false
		}
	}
	return true
}

// Union adds every member of o to s.
func (s *Set) Union(o *Set) {
	for theirs := range o.notKnownIn(s) {
		if ours := s.find(theirs.source); ours != nil && ours.containsAll(theirs.list) {
			continue
		}
		iv := s.at(theirs.source)
		for _, in := range theirs.list {
			iv.add(in)
		}
	}
}

// Minus returns a new set of the members of s that are not in o.
func (s *Set) Minus(o *Set) *Set {
	if s.isShared() && !o.isShared() {
		c := s.Clone()
		c.Subtract(o)
		return c
	}
	c := &Set{}
	for ours := range s.notKnownIn(o) {
		var theirs []Interval
		if iv := o.find(ours.source); iv != nil {
			theirs = iv.list
		}
		if left := subtract(ours.list, theirs); len(left) > 0 {
			c.at(ours.source).list = left
		}
	}
	return c
}

// Intersect returns the members of s that are also in o.
func (s *Set) Intersect(o *Set) *Set { return s.Minus(s.Minus(o)) }

// Subtract removes every member of o from s.
func (s *Set) Subtract(o *Set) {
	if s.Empty() {
		return
	}
	if o.isShared() {
		s.replace(s.Minus(o))
		return
	}
	for theirs := range o.each {
		if s.find(theirs.source) == nil {
			continue
		}
		ours := s.at(theirs.source)
		ours.list = subtract(ours.list, theirs.list)
		if len(ours.list) == 0 && s.shared.find(ours.source) == nil {
			delete(s.sources, ours.source)
			s.newest = nil
		}
	}
}

// Clone returns a copy. A change of either set does not affect the other.
func (s *Set) Clone() *Set {
	if s.Empty() {
		return &Set{}
	}
	if len(s.sources) > maxOwn {
		return s.share()
	}
	c := &Set{shared: s.shared, sources: make(map[Source]*intervals, len(s.sources))}
	for src, iv := range s.sources {
		c.sources[src] = iv.clone()
	}
	return c
}

// Equal reports whether both sets have the same members.
func (s *Set) Equal(o *Set) bool { return s.ContainsSet(o) && o.ContainsSet(s) }

// Empty reports whether the set has no member.
func (s *Set) Empty() bool {
	for range s.each {
		return false
	}
	return true
}

// Count returns the number of members, saturating at the largest uint64.
func (s *Set) Count() (n uint64) {
	if s == nil {
		return 0
	}
	if s.shared != nil && s.shared.count == math.MaxUint64 {
		for iv := range s.each {
			n = iv.addCount(n)
		}
		return n
	}
	if s.shared != nil {
		n = s.shared.count
	}
	for src := range s.sources {
		if hidden := s.shared.find(src); hidden != nil {
			n -= hidden.addCount(0)
		}
	}
	for _, iv := range s.sources {
		n = iv.addCount(n)
	}
	return n
}

// addCount returns n plus the number of members, saturating at the largest uint64.
func (iv *intervals) addCount(n uint64) uint64 {
	for _, in := range iv.list {
		n += min(uint64(in.Last-in.First)+1, math.MaxUint64-n)
	}
	return n
}

// Intervals returns the total number of intervals, which limits the set's memory use.
func (s *Set) Intervals() (n int) {
	if s == nil {
		return 0
	}
	if s.shared != nil {
		n = s.shared.intervals
	}
	for src, iv := range s.sources {
		n += len(iv.list)
		if hidden := s.shared.find(src); hidden != nil {
			n -= len(hidden.list)
		}
	}
	return n
}

// Sources returns the sources of the set in order, with their intervals. The
// slices belong to the set.
func (s *Set) Sources() iter.Seq2[Source, []Interval] {
	return func(yield func(Source, []Interval) bool) {
		for _, iv := range s.sorted() {
			if !yield(iv.source, iv.list) {
				return
			}
		}
	}
}

// All returns every member, in order.
func (s *Set) All() iter.Seq[GTID] {
	return func(yield func(GTID) bool) {
		for src, list := range s.Sources() {
			for _, in := range list {
				for n := in.First; n <= in.Last; n++ {
					if !yield(GTID{Source: src, GNO: n}) {
						return
					}
				}
			}
		}
	}
}

func (s *Set) sorted() []*intervals {
	return slices.SortedFunc(s.each, func(a, b *intervals) int { return a.source.compare(b.source) })
}

func (iv *intervals) contains(n int64) bool {
	i := iv.search(n)
	return i < len(iv.list) && iv.list[i].First <= n
}

// search returns the index of the first interval that ends at n or later.
func (iv *intervals) search(n int64) int {
	if k := len(iv.list); k == 0 || iv.list[k-1].Last < n {
		return k
	} else if iv.list[k-1].First <= n {
		return k - 1
	}
	return sort.Search(len(iv.list), func(i int) bool { return iv.list[i].Last >= n })
}

func (iv *intervals) containsAll(list []Interval) bool {
	for _, in := range list {
		i := iv.search(in.First)
		if i == len(iv.list) || iv.list[i].First > in.First || iv.list[i].Last < in.Last {
			return false
		}
	}
	return true
}

// add merges one interval into the list.
func (iv *intervals) add(in Interval) {
	from := iv.search(in.First - 1) // the first interval that touches or follows the new interval
	to := from
	for to < len(iv.list) && iv.list[to].First <= in.Last+1 {
		in.First = min(in.First, iv.list[to].First)
		in.Last = max(in.Last, iv.list[to].Last)
		to++
	}
	if from == to {
		iv.list = slices.Insert(iv.list, from, in)
		return
	}
	iv.list[from] = in
	iv.list = slices.Delete(iv.list, from+1, to)
}

// subtract returns the intervals of a minus the intervals of b. Both lists must be sorted and free
// of overlaps.
func subtract(a, b []Interval) []Interval {
	var out []Interval
	j := 0
	for _, in := range a {
		for j < len(b) && b[j].Last < in.First {
			j++
		}
		k := j
		for ; k < len(b) && b[k].First <= in.Last; k++ {
			if b[k].First > in.First {
				out = append(out, Interval{in.First, b[k].First - 1})
			}
			in.First = b[k].Last + 1
		}
		if in.First <= in.Last {
			out = append(out, in)
		}
	}
	return out
}
