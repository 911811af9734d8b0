package paxos

// window is the in-memory part of the log: the accepted entries after window.base. It holds all
// entries that are not known to be chosen. It also holds the newest chosen entries, for members
// that lag slightly. An element whose Kind is 0 is a hole, that is, an instance for which this
// member has no entry.
type window struct {
	base Instance
	ents []Entry
	ends []int64 // ends[i] is the cumulative size in bytes of all entries through ents[i]
	head int64   // cumulative size in bytes of all entries through window.base
}

func (w *window) last() Instance { return w.base + Instance(len(w.ents)) }

// get returns the entry at instance i, or an entry of kind zero if the window has no such entry.
func (w *window) get(i Instance) Entry {
	if i <= w.base || i > w.last() {
		return Entry{}
	}
	return w.ents[i-w.base-1]
}

// put stores an entry whose instance is above w.base, overwriting any existing entry. Any instances
// between the last stored entry and the new entry become holes.
func (w *window) put(e Entry) {
	if e.Instance <= w.base {
		panic("paxos: put below the window")
	}
	for w.last() < e.Instance {
		w.ents = append(w.ents, Entry{})
		w.ends = append(w.ends, w.end(w.last()-1))
	}
	k := int(e.Instance - w.base - 1)
	grown := int64(e.size())
	if old := w.ents[k]; old.Kind != 0 {
		grown -= int64(old.size())
	}
	w.ents[k] = e
	for ; k < len(w.ends) && grown != 0; k++ {
		w.ends[k] += grown
	}
}

// end returns the cumulative size in bytes of the entries up to and including instance i.
func (w *window) end(i Instance) int64 {
	switch {
	case i <= w.base:
		return w.head
	case i >= w.last():
		i = w.last()
	}
	if len(w.ends) == 0 {
		return w.head
	}
	return w.ends[i-w.base-1]
}

// bytes is the size of the entries in (from, through].
func (w *window) bytes(from, through Instance) int64 {
	if through <= from {
		return 0
	}
	return w.end(through) - w.end(from)
}

// from returns a copy of the entries in the range [first, through]. The result is limited to limit
// bytes, but has at least one entry. It is a copy because put may overwrite an entry while a
// message is still queued.
func (w *window) from(first, through Instance, limit int64) []Entry {
	if first <= w.base || first > through || through > w.last() {
		return nil
	}
	n := Instance(0)
	start := w.end(first - 1)
	for first+n <= through && (n == 0 || w.end(first+n)-start <= limit) {
		n++
	}
	k := first - w.base - 1
	return append([]Entry(nil), w.ents[k:k+n]...)
}

// drop removes all entries through i.
func (w *window) drop(i Instance) {
	if i <= w.base {
		return
	}
	if i >= w.last() {
		w.head = w.end(i)
		w.ents = nil
		w.ends = nil
		w.base = i
		return
	}
	n := int(i - w.base)
	w.head = w.ends[n-1]
	clear(w.ents[:n]) // lets the garbage collector free the entries' data while the array is still in use
	w.ents = w.ents[n:]
	w.ends = w.ends[n:]
	w.base = i
}
