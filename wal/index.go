package wal

import (
	"fmt"
	"slices"
)

// location is the disk address of the latest record of an entry. The zero value means that there is
// no entry.
//
// A location with a segment number but with position 0 means that the entry exists, but its offset
// and length were dropped from memory. They must be read from the segment's index file. No real
// record has position 0, because the segment header is there.
type location struct {
	segment  uint32
	position uint32 // offset in the file divided by 8
	length   uint32 // length of the payload, in bytes
}

func (p location) offset() int64 { return int64(p.position) * align }

func (p location) evicted() bool { return p.position == 0 }

const (
	pageBits = 8
	pageSize = 1 << pageBits

	// maxGap limits how far a new entry's number (Record.Index) may be from the numbers of its
	// group's existing entries. A larger gap indicates a bug in the caller, and would waste memory
	// in the table of entry locations.
	maxGap = 1 << 20
	// recoverGap is the largest gap between entry numbers that Open accepts. It is larger than
	// maxGap, because trimming can leave a wider gap between the entries on disk than Append would
	// allow.
	recoverGap = 1 << 30

	// maxIndex is the largest index of an entry.
	maxIndex = 1 << 62
)

// locationAt returns the location of the record at an offset of the segment.
func (s *segment) locationAt(offset int64, length int) location {
	return location{segment: uint32(s.number), position: uint32(offset / align), length: uint32(length)}
}

// page holds the locations of consecutive entries.
type page struct {
	locations *[pageSize]location // nil if all locations in the page are zero
	// evictedTo is set when the page's locations are dropped from memory. It is the number of the
	// segment whose index file has those locations. If evictedTo is 0, nothing was dropped, so a
	// zero location means that the entry does not exist.
	evictedTo uint32
}

func (p page) get(index uint64) location {
	if p.locations != nil && p.locations[index%pageSize] != (location{}) {
		return p.locations[index%pageSize]
	}
	return location{segment: p.evictedTo}
}

// groupIndex is the in-memory lookup table of one group. It maps entry numbers to disk locations,
// and holds the group's state records. The locations are stored in fixed-size pages, so that growth
// copies no locations and trimming frees memory.
type groupIndex struct {
	first, last uint64 // lowest and highest entry index held; first == last+1 if the group has no entries
	trim        uint64 // entries below this index are trimmed
	base        uint64 // page number (entry index >> pageBits) of pages[0]
	pages       []page
	states      []stateSlot
	trimLSN     LSN // LSN of the latest trim record

	// These fields are scratch space for validating an Append call. planCall identifies the call.
	// planFirst and planLast are the first and last entry index that the group would have after the
	// call.
	planCall            uint64
	planFirst, planLast uint64
}

// stateSlot holds the latest payload of the state with a given key.
type stateSlot struct {
	key     uint8
	payload []byte
}

func newGroupIndex() *groupIndex { return &groupIndex{first: 1} }

func (g *groupIndex) empty() bool { return g.first > g.last }

// plan checks whether an entry with the given number (index) may be added to the group. The number
// must not be below the trim point, and must differ by at most gap from the group's range of entry
// numbers. That range includes the entries that plan has already accepted for the same Append,
// although they are not added yet. The parameter call is a number that identifies the Append.
func (g *groupIndex) plan(call, index, gap uint64) error {
	if g.planCall != call {
		g.planCall = call
		g.planFirst = g.first
		g.planLast = g.last
	}
	lo, hi := g.planFirst, g.planLast
	fresh := hi == 0
	switch {
	case index == 0 || index > maxIndex:
		return fmt.Errorf("entry with index %d: %w", index, ErrInvalid)
	case index < g.trim:
		return fmt.Errorf("entry %d is below %d: %w", index, g.trim, ErrTrimmed)
	case !fresh && (index > hi+gap || (lo <= hi && index+gap < lo)):
		return fmt.Errorf("entry %d is more than %d away from %d to %d: %w", index, gap, lo, hi, ErrInvalid)
	}
	if lo > hi {
		lo, hi = index, index
	}
	g.planFirst, g.planLast = min(lo, index), max(hi, index)
	return nil
}

// get returns the location of an entry; ok is false if there is none.
func (g *groupIndex) get(index uint64) (location, bool) {
	if g.empty() || index < g.first || index > g.last {
		return location{}, false
	}
	at := g.pages[index>>pageBits-g.base].get(index)
	return at, at != location{}
}

// set stores the disk location of the entry with the given number (index). The caller must have
// validated the number with g.plan.
func (g *groupIndex) set(index uint64, at location) {
	n := index >> pageBits
	if len(g.pages) == 0 {
		g.base = n
	}
	if n < g.base {
		g.pages = append(make([]page, g.base-n), g.pages...)
		g.base = n
	}
	for n-g.base >= uint64(len(g.pages)) {
		g.pages = append(g.pages, page{})
	}
	p := &g.pages[n-g.base]
	if p.locations == nil {
		p.locations = new([pageSize]location)
	}
	p.locations[index%pageSize] = at
	if g.empty() {
		g.first, g.last = index, index
		return
	}
	g.first, g.last = min(g.first, index), max(g.last, index)
}

// evict saves memory by freeing the page of locations that includes the given entry. It does so
// only if all entries of that page are stored in the given segment. That segment must have an index
// file, from which the locations can be loaded again.
func (g *groupIndex) evict(index uint64, segment uint32) {
	if index < g.first || index > g.last {
		return
	}
	p := &g.pages[index>>pageBits-g.base]
	if p.locations != nil && !slices.ContainsFunc(p.locations[:], func(at location) bool { return at.segment != segment }) {
		*p = page{evictedTo: segment}
	}
}

// trimBelow forgets entries below index.
func (g *groupIndex) trimBelow(index uint64) {
	if index <= g.trim || index > maxIndex {
		return
	}
	g.trim = index
	if index <= g.first && !g.empty() {
		return
	}
	if g.empty() || index > g.last {
		g.first, g.last = index, index-1
		g.pages, g.base = nil, 0
		return
	}
	drop := min(index>>pageBits-g.base, uint64(len(g.pages)))
	clear(g.pages[:drop])
	g.pages = g.pages[drop:]
	g.base += drop
	if p := g.pages[0].locations; p != nil {
		clear(p[:index%pageSize])
	}
	g.first = g.next(index)
}

// next returns the index of the first existing entry at or after the given index. The search ends
// at g.last, where an entry always exists.
func (g *groupIndex) next(index uint64) uint64 {
	for index < g.last {
		p := g.pages[index>>pageBits-g.base]
		if p == (page{}) {
			index = (index>>pageBits + 1) << pageBits
			continue
		}
		if p.get(index) != (location{}) {
			break
		}
		index++
	}
	return index
}

func (g *groupIndex) state(key uint8) []byte {
	for i := range g.states {
		if g.states[i].key == key {
			return g.states[i].payload
		}
	}
	return nil
}

// dropState removes a state.
func (g *groupIndex) dropState(key uint8) {
	g.states = slices.DeleteFunc(g.states, func(s stateSlot) bool { return s.key == key })
}

func (g *groupIndex) setState(key uint8, payload []byte) {
	for i := range g.states {
		if g.states[i].key == key {
			g.states[i].payload = append(g.states[i].payload[:0], payload...)
			return
		}
	}
	g.states = append(g.states, stateSlot{key: key, payload: append(make([]byte, 0, len(payload)), payload...)})
}
