package wal

import "sync/atomic"

// pageCache decides which segments are dropped from the operating system's page cache. Without
// this, a write-heavy log would fill the machine's memory with data that is never read again, and
// push other files out of the cache. On a virtual machine, a growing cache is costly even if memory
// is free. The hypervisor must allocate each page on its first use, which costs twenty times as
// much as copying the data into the page.
//
// All but the newest segments are dropped, with two exceptions:
//
//   - Nothing is dropped while old segments are being read, so that a lagging reader finds the
//     following segments in the cache.
//   - Nothing is dropped while each sync writes little data, because the log then fills memory
//     slowly.
type pageCache struct {
	decided   uint64        // for segments up to this number, the decision to drop or keep is final; used by only one goroutine
	lastReads uint64        // value of pageCache.reads when pageCache.decided last advanced
	reads     atomic.Uint64 // number of reads from old segments, as counted by noteRead
}

// cachedSegments is the number of complete segments that stay cached besides the active one.
const cachedSegments = 1

// noteRead counts a read from the segment with the given number, but only if that segment is old
// enough to be dropped from the page cache. dropRange uses the count to detect lagging readers. The
// parameter newest is the number of the active segment.
func (c *pageCache) noteRead(number, newest uint64) {
	if number+cachedSegments < newest {
		c.reads.Add(1)
	}
}

// dropRange selects the segments to drop from the page cache, as the range (from, through]. The
// parameter newest is the last segment with synced batches. The parameter bulk is true if each sync
// currently writes a lot of data. Each segment is considered only once. It stays cached if bulk is
// false, or if noteRead has counted a read since the previous segments were considered.
func (c *pageCache) dropRange(newest uint64, bulk bool) (from, through uint64) {
	if newest <= c.decided+cachedSegments+1 {
		return 0, 0
	}
	from, through = c.decided, newest-cachedSegments-1
	reads := c.reads.Load()
	quiet := reads == c.lastReads
	c.decided, c.lastReads = through, reads
	if !quiet || !bulk {
		return 0, 0
	}
	return from, through
}

// keep prevents the segments up to the given number from being dropped from the page cache. Open
// calls keep for the segments that it finds on disk.
func (c *pageCache) keep(through uint64) { c.decided = through }
