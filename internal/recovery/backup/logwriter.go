package backup

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/phxsql/phxsql/internal/recovery/archive"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

const (
	// objectSize is the target size of a log object before sealing. An object is smaller only if no
	// more entries are available.
	objectSize = 8 << 20
	// mergeCount is the number of small objects that are merged into one.
	mergeCount = 256
)

// logWriter uploads the log to an archive. It is not safe for concurrent use.
type logWriter struct {
	archive *archive.Archive
	to      archive.Recipients
	log     journal.Log
	size    int // target object size; see objectSize
	// labeled is set if the entries may be archived already, or belong to the period of another key.
	labeled bool

	next     paxos.Instance // first instance that is not archived; 0 if unknown
	newest   time.Time      // upper bound on the commit times of the archived transactions; see archive.Span
	unmerged []unmergedSpan // consecutive objects of this writer that are not merged yet; other writers' may have other keys
	// interrupted is set when the restorable points in time may have changed, and makes
	// session.advance invalidate the inventory. There are two causes: the writer has just started,
	// possibly after a gap in the log, or it has recorded a row repair.
	interrupted bool
	diverged    divergence
	clock       archive.Clock
}

type unmergedSpan struct {
	archive.Span
	bytes int // the object's size before compression and encryption
}

// locate positions the writer at the end of the archived log. If this node has already trimmed the
// entries that follow, the writer starts at the oldest entry that this node has. That leaves a gap
// in the archive, which session.refreshInventory detects.
// It records the writer's keys in the archive, unless they are in use already.
func (w *logWriter) locate(ctx context.Context, now time.Time) error {
	first := w.log.First()
	keys, err := w.archive.KeyHistory(ctx)
	if err != nil {
		return err
	}
	spans, err := w.archive.Spans(ctx, max(first, 2)-1)
	if err != nil {
		return err
	}
	var end archive.Span
	for _, s := range spans {
		end.Last = s.Last
		if s.Newest.After(end.Newest) {
			end.Newest = s.Newest
		}
	}
	w.unmerged = nil
	w.newest = end.Newest
	w.next = max(first, end.Last+1, keys.Since())
	w.interrupted = true
	w.clock = archive.Clock{Newest: w.newest}
	continues := len(spans) > 0 && w.next == end.Last+1
	if !continues {
		// The earlier commit times are unknown, so use the current time as their upper bound.
		w.newest = now
	}
	if keys.Uses(w.to) && (continues || w.next == keys.Since()) {
		return nil
	}
	return w.archive.UseKey(ctx, keys, w.to, w.next, end)
}

// write uploads at most one object of new entries, and reports whether more entries remain.
func (w *logWriter) write(ctx context.Context) (more bool, err error) {
	end := w.log.Chosen()
	if end < w.next {
		return false, nil
	}
	if err := w.put(ctx, end); err != nil {
		return false, err
	}
	return w.next <= end, w.merge(ctx)
}

// put writes one log object that begins at w.next and ends at or before the given instance.
func (w *logWriter) put(ctx context.Context, end paxos.Instance) error {
	entries, size, err := w.gather(w.next, end, w.size)
	if err != nil {
		return err
	}
	newest := w.newest
	for _, e := range entries {
		at, err := archive.LatestCommitTime(e)
		if err != nil {
			return err
		}
		if at.After(newest) {
			newest = at
		}
		if err := w.archive.RecordClockSteps(ctx, &w.clock, e); err != nil {
			return err
		}
		if err := w.recordRepair(ctx, e, newest); err != nil {
			return err
		}
	}
	s, err := w.putLinked(ctx, entries, newest)
	if err != nil {
		return err
	}
	w.newest, w.next = newest, s.Last+1
	w.unmerged = append(w.unmerged, unmergedSpan{s, size})
	return nil
}

func (w *logWriter) putLinked(ctx context.Context, entries []paxos.Entry, newest time.Time) (archive.Span, error) {
	link, err := archive.AnchorAt(w.log, entries[0].Instance-1)
	if err != nil {
		return archive.Span{}, err
	}
	if w.labeled {
		return w.archive.PutLabeledLog(ctx, link, entries, newest, w.to)
	}
	return w.archive.PutLogAfter(ctx, link, entries, newest, w.to)
}

// gather reads consecutive log entries in the given range of instances. It stops early once their
// total size reaches the wanted number of bytes.
func (w *logWriter) gather(from, end paxos.Instance, want int) (entries []paxos.Entry, size int, err error) {
	for i := from; i <= end && size < want; i++ {
		e, err := w.log.Read(i)
		if err != nil {
			return nil, 0, fmt.Errorf("read instance %d: %w", i, err)
		}
		e.Instance = i
		entries = append(entries, e)
		size += archive.SizeOf(e)
	}
	return entries, size, nil
}

// merge replaces consecutive small log objects with one large object. It reads their entries from
// this node's log, because the archived objects are encrypted. If this node has trimmed any of
// those entries, the small objects are kept.
func (w *logWriter) merge(ctx context.Context) error {
	size := 0
	for n, s := range w.unmerged {
		if size += s.bytes; size < w.size && n+1 < mergeCount {
			continue
		}
		run := w.unmerged[:n+1]
		w.unmerged = w.unmerged[n+1:]
		return w.mergeRun(ctx, run)
	}
	return nil
}

func (w *logWriter) mergeRun(ctx context.Context, run []unmergedSpan) error {
	first, last := run[0].First, run[len(run)-1].Last
	if len(run) == 1 || first < w.log.First() {
		return nil
	}
	entries, _, err := w.gather(first, last, 2*w.size)
	if err != nil || len(entries) < int(last-first)+1 {
		return nil //nolint:nilerr // trimmed meanwhile, or too large: keep the small objects
	}
	if _, err := w.putLinked(ctx, entries, run[len(run)-1].Newest); err != nil {
		return err
	}
	small := make([]archive.Span, len(run))
	for n, s := range run {
		small[n] = s.Span
	}
	if err := w.archive.DeleteLog(ctx, small...); !errors.Is(err, archive.ErrLocked) {
		return err
	}
	return nil // the small objects expire with the rest of the log
}
