package gtid

import (
	"iter"
	"slices"
	"sort"
)

// Interval is the inclusive range of numbers from First to Last.
type Interval struct{ First, Last int64 }

// Set is a set of GTIDs. The zero value and a nil *Set are empty; a nil set is read-only. A Set
// must not be copied by value. Concurrent use is safe only while it is not modified.
type Set struct {
	sources map[Source]*intervals
	// newest caches the intervals of the source that most recently got a new GTID, because a master
	// keeps adding to the same source.
	newest *intervals
}

type intervals struct {
	source Source
	list   []Interval
}

// Add adds g to the set, and reports whether it was newly added. A GTID whose number is outside 1
// to MaxGNO is never added.
func (s *Set) Add(g GTID) bool {
	if g.GNO < 1 || g.GNO > MaxGNO {
		return false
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

// AddInterval puts a whole interval of a source into the set. An empty interval
// adds nothing.
func (s *Set) AddInterval(src Source, in Interval) {
	in.First, in.Last = max(in.First, 1), min(in.Last, MaxGNO)
	if in.First <= in.Last {
		s.at(src).add(in)
	}
}

// at returns the interval list of a source, and creates an empty list if the source is new. The
// caller must then add an interval, because a set must not contain an empty list.
func (s *Set) at(src Source) *intervals {
	if s.newest != nil && s.newest.source == src {
		return s.newest
	}
	iv := s.sources[src]
	if iv == nil {
		iv = &intervals{source: src}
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
	if s.newest != nil && s.newest.source == src {
		return s.newest
	}
	return s.sources[src]
}

// Contains reports whether g is in the set.
func (s *Set) Contains(g GTID) bool {
	iv := s.find(g.Source)
	return iv != nil && iv.contains(g.GNO)
}

// ContainsSet reports whether every member of o is in s.
func (s *Set) ContainsSet(o *Set) bool {
	if o == nil {
		return true
	}
	for src, theirs := range o.sources {
		ours := s.find(src)
		if ours == nil || !ours.containsAll(theirs.list) {
			return false
		}
	}
	return true
}

// Union adds every member of o to s.
func (s *Set) Union(o *Set) {
	if o == nil {
		return
	}
	for src, theirs := range o.sources {
		iv := s.at(src)
		for _, in := range theirs.list {
			iv.add(in)
		}
	}
}

// Minus returns a new set of the members of s that are not in o.
func (s *Set) Minus(o *Set) *Set {
	c := s.Clone()
	c.Subtract(o)
	return c
}

// Intersect returns the members of s that are also in o.
func (s *Set) Intersect(o *Set) *Set { return s.Minus(s.Minus(o)) }

// Subtract removes every member of o from s.
func (s *Set) Subtract(o *Set) {
	if o == nil {
		return
	}
	for src, theirs := range o.sources {
		ours := s.sources[src]
		if ours == nil {
			continue
		}
		ours.list = subtract(ours.list, theirs.list)
		if len(ours.list) == 0 {
			delete(s.sources, src)
			if s.newest == ours {
				s.newest = nil
			}
		}
	}
}

// Clone returns a copy that shares nothing with s.
func (s *Set) Clone() *Set {
	c := &Set{}
	if s.Empty() {
		return c
	}
	c.sources = make(map[Source]*intervals, len(s.sources))
	for src, iv := range s.sources {
		c.sources[src] = &intervals{source: src, list: slices.Clone(iv.list)}
	}
	return c
}

// Equal reports whether both sets have the same members.
func (s *Set) Equal(o *Set) bool {
	if s.Empty() || o.Empty() {
		return s.Empty() && o.Empty()
	}
	if len(s.sources) != len(o.sources) {
		return false
	}
	for src, iv := range s.sources {
		theirs := o.sources[src]
		if theirs == nil || !slices.Equal(iv.list, theirs.list) {
			return false
		}
	}
	return true
}

// Empty reports whether the set has no member.
func (s *Set) Empty() bool { return s == nil || len(s.sources) == 0 }

// Count returns the number of members, saturating at the largest uint64.
func (s *Set) Count() uint64 {
	var n uint64
	if s == nil {
		return 0
	}
	for _, iv := range s.sources {
		for _, in := range iv.list {
			next := n + uint64(in.Last-in.First) + 1
			if next < n {
				return ^uint64(0)
			}
			n = next
		}
	}
	return n
}

// Intervals returns the total number of intervals, which determines the set's memory use.
func (s *Set) Intervals() int {
	n := 0
	if s != nil {
		for _, iv := range s.sources {
			n += len(iv.list)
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
	if s.Empty() {
		return nil
	}
	all := make([]*intervals, 0, len(s.sources))
	for _, iv := range s.sources {
		all = append(all, iv)
	}
	slices.SortFunc(all, func(a, b *intervals) int { return a.source.compare(b.source) })
	return all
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
