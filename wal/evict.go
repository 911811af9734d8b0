package wal

import (
	"errors"
	"slices"
	"sync"
)

// With Options.Index, a log's memory use barely grows with its length. Once a segment is full and
// has an index file, the file offsets of its entries are dropped from memory (evicted). Read loads
// them from the index file when it needs them.

// evictable lists the pages of the in-memory index that can be freed once a segment has an index
// file. A page holds the locations of pageSize consecutive entries. Each page is represented by the
// record header of its first entry.
type evictable []recordHead

func (e *evictable) add(r foundRecord) {
	if r.head.kind == KindEntry && r.head.index%pageSize == 0 {
		*e = append(*e, r.head)
	}
}

func (e *evictable) evict(x *groups, seg *segment) {
	for _, first := range *e {
		if g := x.get(first.group); g != nil {
			g.evict(first.index, uint32(seg.number))
		}
	}
}

const (
	// windowSize is the number of consecutive entries whose locations are loaded from an index file
	// at once, and cached together as a window.
	windowSize = 16 << 10
	// maxWindows is the number of cached windows of entry locations. Up to this many readers can
	// advance through the log without evicting each other's windows. A window takes 192 KiB.
	maxWindows = 32
)

type windowKey struct {
	segment uint64
	group   Group
	number  uint64 // the window's number: the entry index divided by windowSize
}

// window holds the locations of consecutive entries within one segment.
type window struct {
	key       windowKey
	load      sync.Once
	locations []location
	err       error
}

// locationCache caches entry locations that were evicted from the in-memory index and then loaded
// from index files. It is safe for concurrent use.
type locationCache struct {
	mu      sync.Mutex
	windows []*window // the least recently used is first
}

// find returns the location of the latest record of an entry in a complete segment.
func (c *locationCache) find(opt *Options, seg *segment, group Group, index uint64) (location, error) {
	w := c.use(windowKey{seg.number, group, index / windowSize})
	w.load.Do(func() { w.err = w.fill(opt, seg) })
	if at := w.locations[index%windowSize]; w.err == nil && at != (location{}) {
		return at, nil
	}
	return location{}, &CorruptError{
		File: segmentName(opt.Dir, seg.number), Err: w.err, Hint: refetchHint,
		Cause: "neither the index file nor the segment has the position of the entry",
	}
}

func (c *locationCache) use(key windowKey) *window {
	c.mu.Lock()
	defer c.mu.Unlock()
	var w *window
	if i := slices.IndexFunc(c.windows, func(w *window) bool { return w.key == key }); i >= 0 {
		w = c.windows[i]
		c.windows = slices.Delete(c.windows, i, i+1)
	} else {
		w = &window{key: key}
		c.windows = slices.Delete(c.windows, 0, max(0, len(c.windows)+1-maxWindows))
	}
	c.windows = append(c.windows, w)
	return w
}

var errIncompleteScan = errors.New("the segment is damaged")

// fill loads the window's locations from the segment's index file. If the index file is lost, fill
// scans the segment instead. The scan fails if it finds any damage. It cannot skip a damaged
// record, because that record could be the newest version of an entry, and Read would then return
// an older version.
func (w *window) fill(opt *Options, seg *segment) error {
	w.locations = make([]location, windowSize)
	add := func(r foundRecord) {
		if h := r.head; h.kind == KindEntry && h.group == w.key.group && h.index/windowSize == w.key.number {
			w.locations[h.index%windowSize] = seg.locationAt(r.off, h.length)
		}
	}
	if x, _ := readIndex(opt, seg); x != nil {
		return x.each(add)
	}
	s, err := newScanner(seg.file, seg.seeds)
	if err != nil {
		return err
	}
	end, err := s.batches(func(b foundBatch) error {
		if b.headless || len(b.flaws) > 0 {
			return errIncompleteScan
		}
		for _, r := range b.records {
			add(r)
		}
		return nil
	})
	if err == nil && end < seg.end {
		return errIncompleteScan
	}
	return err
}
