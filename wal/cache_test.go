package wal

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/vfs"
)

// cacheLog is a log that reports which segments it drops from the page cache.
type cacheLog struct {
	*Log
	t       *testing.T
	index   uint64
	dropped chan uint64 // receives the number of each dropped segment
}

const cacheSegment = 64 << 10

func newCacheLog(t *testing.T, inline bool) *cacheLog {
	c := &cacheLog{t: t, dropped: make(chan uint64, 1000)}
	fs := &vfs.Faulty{FS: vfs.NewMem(), Inject: func(op vfs.Op) vfs.Fault {
		if op.Kind == vfs.OpDropCache {
			n, ok := segmentNumber(strings.TrimSuffix(filepath.Base(op.Name), tempSuffix)) // the name under which the file was created
			if !ok {
				t.Errorf("dropped %s", op.Name)
			}
			c.dropped <- n
		}
		return vfs.Fault{}
	}}
	l, err := Open(Options{FS: fs, Dir: "/log", SegmentSize: cacheSegment, Inline: inline})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	c.Log = l
	return c
}

// fill writes entries until the given segment is active.
func (c *cacheLog) fill(segment uint64) {
	c.t.Helper()
	for c.appender.active().number < segment {
		c.index++
		if _, err := c.Append(Record{Kind: KindEntry, Index: c.index, Payload: make([]byte, cacheSegment-1<<10)}); err != nil {
			c.t.Fatal(err)
		}
		if _, err := c.Sync(); err != nil {
			c.t.Fatal(err)
		}
	}
}

// wantDropped runs dropCached and checks that it drops exactly the given segments.
func (c *cacheLog) wantDropped(segments ...uint64) {
	c.t.Helper()
	c.dropCached()
	var got []uint64
	for len(c.dropped) > 0 {
		got = append(got, <-c.dropped)
	}
	if !slices.Equal(got, segments) {
		c.t.Fatalf("with segment %d being written it dropped %v, want %v", c.appender.active().number, got, segments)
	}
}

func (c *cacheLog) read(index uint64) {
	c.t.Helper()
	if _, err := c.Read(0, index); err != nil {
		c.t.Fatal(err)
	}
}

// TestOldSegmentsAreDroppedFromPageCache checks that each segment is dropped exactly once, after
// the following segment is complete.
func TestOldSegmentsAreDroppedFromPageCache(t *testing.T) {
	l := newCacheLog(t, true)
	l.prep.bulk.Store(true)
	l.wantDropped()
	l.fill(2)
	l.wantDropped()
	l.fill(3)
	l.wantDropped(1)
	l.wantDropped()
	l.fill(7)
	l.wantDropped(2, 3, 4, 5)
	for i := range l.index {
		l.read(i + 1) // dropped segments stay readable
	}
}

// TestLaggingReaderKeepsSegmentsCached checks that the segments ahead of a reader stay cached until
// it has passed them.
func TestLaggingReaderKeepsSegmentsCached(t *testing.T) {
	l := newCacheLog(t, true)
	l.prep.bulk.Store(true)
	l.fill(4)
	l.wantDropped(1, 2)
	l.read(3) // reads a segment that stays cached anyway
	l.fill(5)
	l.wantDropped(3)
	l.read(3)
	l.fill(6)
	l.wantDropped()
	l.read(4)
	l.fill(8)
	l.wantDropped()
	l.fill(9) // the reader has caught up
	l.wantDropped(7)
}

// TestSegmentsFilledBySmallSyncsStayCached checks that segments filled by small syncs stay in the
// page cache, even if later syncs are large.
func TestSegmentsFilledBySmallSyncsStayCached(t *testing.T) {
	l := newCacheLog(t, true)
	l.fill(4)
	l.wantDropped()
	l.prep.bulk.Store(true)
	l.wantDropped()
	l.fill(5)
	l.wantDropped(3)
}

// TestPreexistingSegmentsStayCached checks that the segments that Open finds on disk are not
// dropped from the page cache. They might be read again soon. Keeping them is harmless, because
// their total size does not grow.
func TestPreexistingSegmentsStayCached(t *testing.T) {
	l := newCacheLog(t, true)
	l.fill(4)
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	again, err := Open(l.opt)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { again.Close() })
	l.Log = again
	l.prep.bulk.Store(true)
	l.wantDropped()
	l.fill(6)
	l.wantDropped(4)
}

// TestSegmentsAreDroppedFromPageCacheInBackground checks that the background goroutine drops
// segments without an explicit call.
func TestSegmentsAreDroppedFromPageCacheInBackground(t *testing.T) {
	l := newCacheLog(t, false)
	l.prep.bulk.Store(true) // preset this flag, because the background goroutine might run before the log has detected large syncs
	l.fill(8)               // write many segments, because they are so small that not every segment wakes the background goroutine
	for n := uint64(1); n <= 4; n++ {
		select {
		case got := <-l.dropped:
			if got != n {
				t.Fatalf("dropped segment %d, want %d", got, n)
			}
		case <-time.After(time.Minute):
			t.Fatalf("segment %d stayed in the page cache", n)
		}
	}
}
