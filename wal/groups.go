package wal

import (
	"fmt"
	"slices"
)

// groups is the log's in-memory index. For each group, it holds the entry locations and the states.
type groups struct {
	byID       map[Group]*groupIndex
	order      []Group // the keys of byID, ascending
	stateBytes int64
	call       uint64 // ID of the current validation pass; incremented by each call of admit, and for each entry that Open validates
}

// get returns the index of a group, or nil.
func (x *groups) get(id Group) *groupIndex { return x.byID[id] }

// ensure returns the index of a group, creating it if needed.
func (x *groups) ensure(id Group) (*groupIndex, error) {
	if g := x.byID[id]; g != nil {
		return g, nil
	}
	if len(x.byID) >= maxGroups {
		return nil, fmt.Errorf("group %d would be one of more than %d: %w", id, maxGroups, ErrInvalid)
	}
	g := newGroupIndex()
	x.byID[id] = g
	at, _ := slices.BinarySearch(x.order, id)
	x.order = slices.Insert(x.order, at, id)
	return g, nil
}

// admit validates the records of one Append call, before any of them is added. It checks the entry
// numbers (Record.Index), the payload sizes and the number of groups against their limits. It
// returns the number of bytes that the records will occupy in the file.
func (x *groups) admit(recs []Record) (bytes int64, err error) {
	x.call++
	states := x.stateBytes
	for i := range recs {
		r := &recs[i]
		g, err := x.ensure(r.Group)
		if err != nil {
			return 0, err
		}
		switch r.Kind {
		case KindEntry:
			if err := g.plan(x.call, r.Index, maxGap); err != nil {
				return 0, fmt.Errorf("group %d: %w", r.Group, err)
			}
			if r.length() > MaxPayload {
				return 0, fmt.Errorf("entry %d of group %d has %d bytes, limit %d: %w", r.Index, r.Group, r.length(), MaxPayload, ErrInvalid)
			}
		case KindState:
			if states += int64(r.length()); r.length() > MaxState || states > maxStates {
				return 0, fmt.Errorf("state %d of group %d has %d bytes, limit %d, all states %d: %w",
					r.Key, r.Group, r.length(), MaxState, maxStates, ErrInvalid)
			}
		default:
			return 0, fmt.Errorf("record of %v: %w", r.Kind, ErrInvalid)
		}
		bytes += int64(recordSize(r.length()))
	}
	return bytes, nil
}

// admitRecovered validates a record that Open found on disk. It checks the number of groups and,
// for an entry, that Record.Index is in the allowed range.
func (x *groups) admitRecovered(r *Record) error {
	g, err := x.ensure(r.Group)
	if err != nil || r.Kind != KindEntry {
		return err
	}
	x.call++
	return g.plan(x.call, r.Index, recoverGap)
}

// note adds a record to the in-memory index, which makes it visible to Read, State and Bounds. It
// also remembers the record's location for the segment's index file, which is written later.
func (x *groups) note(seg *segment, r *Record, at location) {
	g := x.byID[r.Group]
	seg.index.addRecord(r, at)
	switch r.Kind {
	case KindEntry:
		g.set(r.Index, at)
		seg.newest[r.Group] = max(seg.newest[r.Group], r.Index)
	case KindState:
		x.stateBytes += int64(r.length() - len(g.state(r.Key)))
		g.setState(r.Key, r.whole())
	case KindTrim:
		g.trimBelow(r.Index)
	}
}

// dropState removes a state, until a later record sets it again.
func (x *groups) dropState(id Group, key uint8) {
	if g := x.byID[id]; g != nil {
		x.stateBytes -= int64(len(g.state(key)))
		g.dropState(key)
	}
}

// copies calls f with a record for each group's current trim point and for each of its states.
// Every new segment begins with these records, so that older segments can be removed.
func (x *groups) copies(f func(*Record)) {
	for _, id := range x.order {
		g := x.byID[id]
		if g.trim > 0 {
			f(&Record{Group: id, Kind: KindTrim, Index: g.trim})
		}
		for i := range g.states {
			f(&Record{Group: id, Kind: KindState, Key: g.states[i].key, Payload: g.states[i].payload})
		}
	}
}

// needs reports whether a segment must be kept. That is the case if it has an entry that is not
// trimmed, or if the trim record for that entry's group is not yet durable.
func (x *groups) needs(seg *segment, durable LSN) bool {
	for id, newest := range seg.newest {
		if g := x.byID[id]; newest >= g.trim || g.trimLSN > durable {
			return true
		}
	}
	return false
}
