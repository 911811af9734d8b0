package vfs

import (
	"bytes"
	"math/rand/v2"
)

// Crash simulates a power failure. rng decides whether each unsynced write survives, is lost or is
// torn, and whether each unsynced directory change survives. Existing handles and locks become
// invalid. The result is deterministic for the same calls and the same rng.
func (m *Mem) Crash(rng *rand.Rand) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, o := range m.ops {
		if rng.IntN(2) == 0 {
			o.apply(m.durable)
		}
	}
	m.ops = m.ops[:0]
	clear(m.names)
	for _, name := range sortedNames(m.durable) {
		n := m.durable[name]
		n.crash(rng)
		m.names[name] = n
	}
	m.invalidateHandles()
}

// Kill simulates a crash of the process but not of the machine. Unsynced data stays readable, as it
// would in the page cache, and a later Crash can still lose it. Existing handles and locks become
// invalid.
func (m *Mem) Kill() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.invalidateHandles()
}

func (m *Mem) invalidateHandles() {
	m.generation++
	clear(m.locks)
}

// CrashClone returns a copy of the file system as a power failure would leave it now. m is not
// affected.
func (m *Mem) CrashClone(rng *rand.Rand) *Mem {
	c := m.clone()
	c.Crash(rng)
	return c
}

// clone returns a copy of the file system, without its locks. Open handles still refer to the
// original.
func (m *Mem) clone() *Mem {
	m.mu.Lock()
	defer m.mu.Unlock()
	c := NewMem()
	c.free = m.free
	twin := make(map[*memNode]*memNode)
	get := func(n *memNode) *memNode {
		if twin[n] == nil {
			twin[n] = n.clone()
		}
		return twin[n]
	}
	for name, n := range m.names {
		c.names[name] = get(n)
	}
	for name, n := range m.durable {
		c.durable[name] = get(n)
	}
	for _, o := range m.ops {
		o.node = get(o.node)
		c.ops = append(c.ops, o)
	}
	return c
}

func (n *memNode) clone() *memNode {
	return &memNode{
		cur: bytes.Clone(n.cur), size: n.size,
		synced: bytes.Clone(n.synced), syncSize: n.syncSize,
		writes: append([]memWrite(nil), n.writes...), arena: bytes.Clone(n.arena), phantom: n.phantom,
	}
}

// crash decides the outcome of each unsynced write, and leaves the file as it would be found after
// a reboot. Its cost is proportional to the number of unsynced bytes.
func (n *memNode) crash(rng *rand.Rand) {
	if len(n.writes) == 0 && !n.phantom {
		return
	}
	resized := n.phantom
	n.phantom = false
	for _, w := range n.writes {
		resized = resized || w.n < 0
		switch rng.IntN(3) {
		case 0: // the write survives
			n.persist(w)
		case 1: // the write is lost
		case 2:
			n.tear(w, rng)
		}
	}
	if resized {
		n.cur = append(n.cur[:0], n.synced...)
	} else {
		n.revert()
	}
	n.size = n.syncSize
	n.writes, n.arena = n.writes[:0], n.arena[:0]
}

// tear simulates a partial write: each sector of the write reaches the disk with a probability of
// one half.
func (n *memNode) tear(w memWrite, rng *rand.Rand) {
	if w.n < 0 {
		return // a size change cannot be torn, so treat it as lost
	}
	for at := 0; at < w.n; {
		off := w.off + int64(at)
		part := min(w.n-at, SectorSize-int(off%SectorSize))
		if rng.IntN(2) == 0 {
			n.persist(memWrite{off: off, start: w.start + at, n: part})
		}
		at += part
	}
}

// revert discards the unsynced writes from the content that reads see. It overwrites each written
// range with the file's durable content, which is what survived the crash.
func (n *memNode) revert() {
	for _, w := range n.writes {
		end := min(w.off+int64(w.n), int64(len(n.cur)))
		if w.off >= end {
			continue
		}
		dst := n.cur[w.off:end]
		c := 0
		if w.off < int64(len(n.synced)) {
			c = copy(dst, n.synced[w.off:])
		}
		clear(dst[c:])
	}
	n.cur = cut(n.cur, n.syncSize)
}
