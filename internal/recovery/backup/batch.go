package backup

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/platform/notify"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/paxos"
)

// batch decides when the entries that are not archived yet become an object: after backup.log_delay,
// as soon as they fill one, or at Backup.Flush. The zero value has no entries.
type batch struct {
	due     time.Time
	counted paxos.Instance // the last entry that bytes includes
	bytes   int
}

// await reports whether the batch is due. It waits for at most twice pollInterval.
func (b *batch) await(ctx context.Context, w *logWriter, delay time.Duration, flush *flushRequest) bool {
	wait, cancel := context.WithTimeout(ctx, pollInterval)
	defer cancel()
	if w.log.WaitChosen(wait, w.next) != nil {
		return false
	}
	if b.due.IsZero() {
		b.due = time.Now().Add(delay)
	}
	if flush.includes(w.next) {
		return true
	}
	select {
	case <-ctx.Done():
		return false
	case <-flush.wake:
	case <-time.After(min(time.Until(b.due), pollInterval)):
	}
	return !time.Now().Before(b.due) || b.isFull(w)
}

func (b *batch) isFull(w *logWriter) bool {
	entries, size, err := w.gather(max(b.counted+1, w.next), w.log.Chosen(), w.size-b.bytes)
	if len(entries) > 0 {
		b.counted = entries[len(entries)-1].Instance
		b.bytes += size
	}
	return err != nil || b.bytes >= w.size // the write reports the error
}

const (
	// flushTimeout limits how long Flush delays the stop of a node.
	flushTimeout = 3 * time.Second
	flushPoll    = 10 * time.Millisecond
)

// flushRequest names the entries that must not wait for backup.log_delay. It is safe for concurrent use.
type flushRequest struct {
	through atomic.Uint64
	wake    notify.Wakeup
}

func (f *flushRequest) includes(i paxos.Instance) bool { return uint64(i) <= f.through.Load() }

// Flush archives the entries that are waiting for backup.log_delay, if this node is the sender. Call it before the
// node stops: if the whole cluster stops, no other member archives them. It does not wait for a target that is failing.
func (b *Backup) Flush(ctx context.Context) {
	if b.Status() == nil {
		return
	}
	through := b.o.Log.Chosen()
	b.flush.through.Store(uint64(through))
	b.flush.wake.Send()
	ctx, cancel := context.WithTimeout(ctx, flushTimeout)
	defer cancel()
	_ = retry.Until(ctx, flushPoll, func() bool {
		st := b.Status()
		return st == nil || st.Through >= through || b.archivingFails()
	})
	if st := b.Status(); st != nil && st.Through < through {
		b.o.Logger.Warn("the end of the log is not archived; the next member that sends backups archives it", telemetry.KeyInstance, uint64(through))
	}
}

func (b *Backup) archivingFails() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.failing["target"].err != nil || b.failing["log"].err != nil || b.failing["store"].err != nil
}
