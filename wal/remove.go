package wal

import (
	"fmt"
	"slices"
)

// This file frees what the log no longer needs: disk space, and memory of the page cache.

// afterSync starts the maintenance work that follows a Sync but can run in the background. The
// caller holds syncMu.
func (l *Log) afterSync() {
	if l.opt.Inline {
		l.removeOld()
		l.writeIndexes()
		return
	}
	l.mu.RLock()
	end, trims := l.appender.position(), l.trims
	l.mu.RUnlock()
	l.prep.synced(end, trims)
}

// removeOld removes the oldest segments that are no longer needed. After a removal fails, it
// removes no more segments until the next Open, because a gap in the segment numbers would count as
// damage.
func (l *Log) removeOld() {
	for {
		l.mu.Lock()
		l.trims = false
		var seg *segment
		if !l.keepAll && l.usable() == nil {
			seg = l.appender.takeOldest()
		}
		l.mu.Unlock()
		if seg == nil {
			return
		}
		seg.release()
		if err := l.fs.Remove(segmentName(l.opt.Dir, seg.number)); err != nil {
			l.log.Warn("cannot remove a log segment", "segment", seg.number, "error", err)
			l.mu.Lock()
			l.keepAll = true
			l.mu.Unlock()
			return
		}
		if l.opt.Index {
			_ = l.removeIndex(seg.number) // if this fails, the next Open removes the index file
		}
		// Make each removal durable before removing the next segment.
		if err := l.fs.SyncDir(l.opt.Dir); err != nil {
			_ = l.fail(fmt.Errorf("sync directory after removing segment %d: %w", seg.number, err))
			return
		}
		l.log.Info("log segment removed", "segment", seg.number)
	}
}

// dropCached tells the operating system to drop old segments from its page cache.
func (l *Log) dropCached() {
	for _, seg := range l.segmentsToDrop() {
		seg.file.DropCache()
		seg.release()
	}
}

// segmentsToDrop returns the segments to be dropped from the page cache. It takes a reference to
// each segment's file, so the caller must call release on each segment.
func (l *Log) segmentsToDrop() (segs []*segment) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	newest := uint64(0) // newest segment with a synced batch; earlier segments are complete on disk
	for _, s := range slices.Backward(l.appender.segments) {
		if s.durable {
			newest = s.number
			break
		}
	}
	from, through := l.cache.dropRange(newest, l.prep.bulk.Load())
	for _, s := range l.appender.segments {
		if s.number > from && s.number <= through && s.file != nil {
			s.users.Add(1)
			segs = append(segs, s)
		}
	}
	return segs
}
