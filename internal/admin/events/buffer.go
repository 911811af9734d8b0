package events

import (
	"cmp"
	"slices"

	"github.com/phxsql/phxsql/paxos"
)

// MaxRetained is the number of events that a node retains; the oldest are dropped.
const MaxRetained = 500

// Buffer holds a bounded number of the latest events. The zero Buffer is empty. It is not safe for
// concurrent use.
type Buffer struct {
	list    []Event // events from the log, in log order
	pending []Event // events that are not in the log yet, in order of occurrence
	ids     map[string]paxos.Instance
}

// Add records an event and reports whether the Buffer changed. The same event can be added twice:
// before it is in the replicated log (with Instance 0), and again when it is read from the log. The
// second copy replaces the first.
func (b *Buffer) Add(e Event) bool {
	if b.ids == nil {
		b.ids = map[string]paxos.Instance{}
	}
	at, known := b.ids[e.ID]
	if known && (at != 0 || e.Instance == 0) {
		return false
	}
	b.ids[e.ID] = e.Instance
	if e.Instance == 0 {
		b.pending = append(b.pending, e)
		b.trim(&b.pending)
		return true
	}
	if known {
		b.pending = slices.DeleteFunc(b.pending, func(p Event) bool { return p.ID == e.ID })
	}
	n, _ := slices.BinarySearchFunc(b.list, e.Instance, func(o Event, i paxos.Instance) int { return cmp.Compare(o.Instance, i) })
	b.list = slices.Insert(b.list, n, e)
	b.trim(&b.list)
	return true
}

// trim drops the oldest events of a list that exceeds MaxRetained.
func (b *Buffer) trim(list *[]Event) {
	for len(*list) > MaxRetained {
		delete(b.ids, (*list)[0].ID)
		*list = slices.Delete(*list, 0, 1)
	}
}

// Pending returns the events that are not in the log yet, oldest first.
func (b *Buffer) Pending() []Event { return slices.Clone(b.pending) }

// Newest returns the n most recent events, or all events if n is 0. The oldest event comes first.
// Events that are not in the replicated log yet come last.
func (b *Buffer) Newest(n int) []Event {
	all := slices.Concat(b.list, b.pending)
	if n > 0 && len(all) > n {
		all = all[len(all)-n:]
	}
	return all
}
