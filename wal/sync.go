package wal

import (
	"errors"
	"fmt"
	"syscall"
)

// Sync makes everything durable that was appended before the call, with one write and one fdatasync
// per segment and per maxBatch bytes. It returns the LSN through which records are durable.
//
// It may be called from several goroutines; a call whose records are durable already does nothing.
// An error is final (ErrFailed), except ErrNoSpace.
func (l *Log) Sync() (LSN, error) {
	l.mu.RLock()
	target := l.appender.appended
	l.mu.RUnlock()

	l.syncMu.Lock()
	defer l.syncMu.Unlock()
	work, err := l.takeBatches(target)
	for _, b := range work {
		if err = l.write(b); err != nil {
			break
		}
		l.written(b)
	}
	if err != nil {
		return l.Durable(), fmt.Errorf("sync log: %w", err)
	}
	l.afterSync()
	return l.Durable(), nil
}

// takeBatches seals and returns the pending batches. It returns no batches if the records up to the
// target LSN are already durable.
func (l *Log) takeBatches(target LSN) ([]*batch, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.usable(); err != nil || l.appender.durable >= target {
		return nil, err
	}
	l.appender.seal()
	l.work = append(l.work[:0], l.appender.pending...)
	return l.work, nil
}

// write writes a batch to its file and syncs it. The caller holds syncMu.
func (l *Log) write(b *batch) error {
	seg := b.seg
	if err := l.ensureFile(seg, b.end()); err != nil {
		if isNoSpace(err) && !errors.Is(err, ErrFailed) {
			l.log.Warn("no space for the next log segment", "segment", seg.number, "error", err)
			return fmt.Errorf("%w: %w", ErrNoSpace, err)
		}
		return l.fail(err)
	}
	var padding int64
	if !l.opt.Inline {
		padding = b.padding()
	}
	if err := b.write(padding); err != nil {
		return l.fail(fmt.Errorf("write segment %d: %w", seg.number, err))
	}
	if err := seg.file.Sync(); err != nil {
		return l.fail(fmt.Errorf("sync segment %d: %w", seg.number, err))
	}
	return nil
}

func isNoSpace(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// ensureFile makes sure that the segment has a file of at least size bytes.
func (l *Log) ensureFile(seg *segment, size int64) error {
	if seg.file == nil {
		f, n, err := l.prep.take(seg.number)
		if err != nil {
			return err
		}
		l.mu.Lock()
		seg.attach(f, n)
		l.mu.Unlock()
	}
	if seg.size >= size {
		return nil
	}
	if err := seg.file.Preallocate(size); err != nil {
		return fmt.Errorf("extend segment %d to %d bytes: %w", seg.number, size, err)
	}
	seg.size = size
	return nil
}

// fail marks the log as permanently failed.
func (l *Log) fail(err error) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.failed == nil {
		l.failed = fmt.Errorf("%w: %w", ErrFailed, err)
		l.log.Error("log failed", "dir", l.opt.Dir, "error", err)
	}
	return l.failed
}

// written is called when b, the oldest pending batch, has become durable. It calls appender.written
// with the lock held.
func (l *Log) written(b *batch) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.appender.written(b)
}

// Close syncs the log, marks its end as clean, and releases the lock. It closes the log even if it
// returns an error.
func (l *Log) Close() error {
	_, err := l.Sync()
	l.prep.end()
	l.syncMu.Lock()
	defer l.syncMu.Unlock()
	if err == nil {
		err = l.markClosed()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return ErrClosed
	}
	l.closed = true
	for _, s := range l.appender.segments {
		if s.file != nil {
			s.release()
		}
	}
	if cerr := l.lock.Close(); err == nil && cerr != nil {
		err = fmt.Errorf("unlock log: %w", cerr)
	}
	return err
}

// markClosed writes an empty batch at the end of the log, to mark it as cleanly closed. A batch is
// written only after the previous batch was synced, so the empty batch proves that the last records
// were written completely. If those records are damaged later, Open reports the damage instead of
// truncating them as a torn write.
func (l *Log) markClosed() error {
	l.mu.Lock()
	if err := l.usable(); err != nil {
		l.mu.Unlock()
		return err
	}
	b := l.appender.closeMarker()
	l.mu.Unlock()
	if b == nil {
		return nil // skip the optional close marker, because records were appended meanwhile or the segment has no space
	}
	if err := l.write(b); err != nil {
		return fmt.Errorf("close log: %w", err)
	}
	l.written(b)
	return nil
}
