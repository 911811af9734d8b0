package statement

import (
	"iter"
	"slices"
)

// maxNames limits the size of a NameSet. A set that exceeds the limit is treated as containing
// every name. Sessions empty their sets long before that; see state.Session.Summarize.
const maxNames = 1 << 20

// NameSet is a set of names. The zero value is empty.
type NameSet struct {
	sorted []Name
	full   bool
}

// Add adds names to the set.
func (s *NameSet) Add(names ...Name) {
	const maxInsertions = 64 // each one moves half of the set
	inserted := 0
	for at, n := range names {
		i, found := slices.BinarySearch(s.sorted, n)
		if found || s.full {
			continue
		}
		if inserted == maxInsertions {
			s.sorted = sortedNames(append(s.sorted, names[at:]...))
			break
		}
		s.sorted = slices.Insert(s.sorted, i, n)
		inserted++
	}
	if len(s.sorted) > maxNames {
		*s = NameSet{full: true}
	}
}

// MoveTo adds all names to another set, and empties this one, which keeps its memory.
func (s *NameSet) MoveTo(other *NameSet) {
	if s.full {
		*other = *s
	}
	other.Add(s.sorted...)
	*s = NameSet{sorted: s.sorted[:0]}
}

// Has reports whether the set contains a name.
func (s *NameSet) Has(n Name) bool {
	_, found := slices.BinarySearch(s.sorted, n)
	return found || s.full
}

// Size returns a number that changes whenever the set grows.
func (s *NameSet) Size() int {
	if s.full {
		return maxNames + 1
	}
	return len(s.sorted)
}

// Empty reports whether the set contains no name.
func (s *NameSet) Empty() bool { return len(s.sorted) == 0 && !s.full }

// Matching returns the entries of a map whose keys are in a set. Its time depends on the smaller of the two.
func Matching[V any](m map[Name]V, s *NameSet) iter.Seq2[Name, V] {
	return func(yield func(Name, V) bool) {
		if s.full || len(m) < len(s.sorted) {
			for name, v := range m {
				if s.Has(name) && !yield(name, v) {
					return
				}
			}
			return
		}
		for _, name := range s.sorted {
			if v, ok := m[name]; ok && !yield(name, v) {
				return
			}
		}
	}
}
