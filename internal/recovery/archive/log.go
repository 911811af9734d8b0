package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/notify"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

// maxCachedSpans is the number of log objects cached in memory. A few are enough, because all
// readers of a Log read at nearby positions. If a reader needs an evicted object, as can happen for
// a large transaction, the object is fetched again.
const maxCachedSpans = 4

// listAhead is the number of log objects that a Log lists at a time, so that a restore to an early
// point in time does not list and keep all later ones.
const listAhead = s3Page

// Log presents the archived part of the replicated log, up to the point in time that is being
// restored. It starts out empty: Read returns an entry only after Advance has reached that entry.
// Log implements journal.Log and is safe for concurrent use.
type Log struct {
	archive *Archive
	keys    Keys
	base    journal.Base
	moment  RecoveryTarget
	to      time.Time      // every commit up to this time is included
	end     paxos.Instance // last instance before the first gap
	gap     *GapError      // the gap after end; nil if end is the end of the archive

	clockSteps   []clockStep
	ignoresClock bool
	keyHistory   KeyHistory
	onRelease    func(string) error

	reading    sync.Mutex     // held while an object is read; guards the fields below
	spans      []Span         // the log objects listed so far, ordered by their last instance; nil until the first read
	longest    paxos.Instance // at least the largest difference between Last and First among them
	unreadable map[Span]error
	history    continuity
	cache      []cachedSpan // most recently used last

	mu      sync.Mutex
	ctx     context.Context // the context passed to Advance
	chosen  paxos.Instance
	last    *paxos.Entry // if the point in time falls within an entry, a copy of that entry without the later transactions; otherwise nil
	newest  time.Time
	changed notify.Broadcast
}

type cachedSpan struct {
	first   paxos.Instance
	entries []paxos.Entry
}

// Log returns a reader of the archived log, from the position in base up to a point in time.
func (v *Inventory) Log(ctx context.Context, base journal.Base, m RecoveryTarget, keys Keys) *Log {
	r := v.contiguousFrom(v.intact(), base.Next)
	return &Log{
		archive: v.archive, keys: keys, base: base, moment: m, to: r.to, end: r.last, gap: r.gap, unreadable: map[Span]error{},
		clockSteps: v.clockSteps, ignoresClock: v.ignoresClock, keyHistory: v.keys, ctx: ctx, chosen: base.Next - 1,
	}
}

// SetBackupAnchor makes reading fail if the log belongs to a different history than the full backup
// that is being restored. The argument is that backup's Manifest.Anchor. SetBackupAnchor must be
// called before Advance.
func (l *Log) SetBackupAnchor(backup Anchor) { l.history.backup = backup }

// OnRelease makes Advance call f before it passes the first transaction of each later MySQL release.
// An error ends Advance. OnRelease must be called before Advance.
func (l *Log) OnRelease(f func(release string) error) { l.onRelease = f }

// First implements journal.Log.
func (l *Log) First() paxos.Instance { return l.base.Next }

// Chosen implements journal.Log.
func (l *Log) Chosen() paxos.Instance {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.chosen
}

// WaitChosen implements journal.Log.
func (l *Log) WaitChosen(ctx context.Context, i paxos.Instance) error {
	for {
		l.mu.Lock()
		chosen, changed := l.chosen, l.changed.Wait()
		l.mu.Unlock()
		if chosen >= i {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// Read implements journal.Log.
func (l *Log) Read(i paxos.Instance) (paxos.Entry, error) {
	l.mu.Lock()
	ctx := l.ctx
	chosen := l.chosen
	last := l.last
	l.mu.Unlock()
	if i < l.base.Next || i > chosen {
		return paxos.Entry{}, fmt.Errorf("read instance %d: the log has %d to %d", i, l.base.Next, chosen)
	}
	if last != nil && i == chosen {
		return *last, nil
	}
	return l.read(ctx, i)
}

// read returns an archived entry from the cache or the store.
func (l *Log) read(ctx context.Context, i paxos.Instance) (paxos.Entry, error) {
	l.reading.Lock()
	defer l.reading.Unlock()
	for n, h := range l.cache {
		if i >= h.first && i-h.first < paxos.Instance(len(h.entries)) {
			l.cache = append(slices.Delete(l.cache, n, n+1), h)
			return h.entries[i-h.first], nil
		}
	}
	s, entries, err := l.fetch(ctx, i)
	if err != nil {
		return paxos.Entry{}, err
	}
	if len(l.cache) == maxCachedSpans {
		l.cache = slices.Delete(l.cache, 0, 1)
	}
	l.cache = append(l.cache, cachedSpan{s.First, entries})
	return entries[i-s.First], nil
}

// fetch reads a log object that holds instance i. An object may be damaged, be encrypted for other keys,
// or have been merged into a larger one. fetch therefore tries all objects, and lists the archive again
// before it gives up.
func (l *Log) fetch(ctx context.Context, i paxos.Instance) (Span, []paxos.Entry, error) {
	for listed := false; ; {
		s, err := l.nextCandidate(i)
		if err != nil && listed {
			return s, nil, err
		}
		if err != nil {
			if err := l.list(ctx, i); err != nil {
				return s, nil, err
			}
			listed = true
			continue
		}
		o, err := l.archive.readLog(ctx, s, l.keys)
		if IsLost(err) || errors.Is(err, ErrKeyNotCached) || errors.Is(err, ErrWrongKey) {
			l.unreadable[s], listed = err, false
			continue
		}
		if err != nil {
			return s, nil, err
		}
		if err := l.history.add(o); err != nil {
			return s, nil, s.failed(err)
		}
		return s, o.entries, nil
	}
}

// list lists the log objects from instance i onward. It stops after listAhead objects, unless it has
// not found one that may provide the instance. It keeps the earlier objects for the readers that follow Advance.
func (l *Log) list(ctx context.Context, i paxos.Instance) error {
	l.spans = l.spans[:l.countBefore(i)]
	found := false
	for s, err := range l.archive.eachSpan(ctx, i) {
		if err != nil {
			return err
		}
		l.spans = append(l.spans, s)
		l.longest = max(l.longest, s.Last-s.First)
		found = found || (s.First <= i && l.unreadable[s] == nil)
		if found && len(l.spans) >= listAhead {
			break
		}
	}
	return nil
}

// countBefore returns the number of listed objects that end before instance i.
func (l *Log) countBefore(i paxos.Instance) int {
	n, _ := slices.BinarySearchFunc(l.spans, i, func(s Span, i paxos.Instance) int { return cmp.Compare(s.Last, i) })
	return n
}

// nextCandidate returns the object with instance i that extends furthest and has not failed. If there is
// none, it returns the reason. Damage takes precedence over a missing key.
func (l *Log) nextCandidate(i paxos.Instance) (best Span, reason error) {
	reason = &GapError{i, i}
	for _, s := range l.spans[l.countBefore(i):] {
		if s.Last > i+l.longest {
			break
		}
		switch err := l.unreadable[s]; {
		case s.First > i:
		case err == nil:
			best = s
		case !IsLost(reason):
			reason = err
		}
	}
	if best.Last == 0 {
		return best, reason
	}
	return best, nil
}

// endsAtKeyChange reports whether instance i needs other keys, and the point in time precedes it.
func (l *Log) endsAtKeyChange(ctx context.Context, i paxos.Instance) bool {
	if l.moment.At.IsZero() || l.moment.At.After(l.keyHistory.completeUntil(i-1)) {
		return false
	}
	_, err := l.read(ctx, i)
	return errors.Is(err, ErrWrongKey)
}

// Advance reads the log up to the requested point in time, and returns the last instance to apply.
// While Advance runs, other goroutines may read the entries that it has already checked. Advance
// fails if the archive does not cover the point in time, so transactions are never omitted
// silently.
func (l *Log) Advance(ctx context.Context) (end paxos.Instance, err error) {
	l.mu.Lock()
	l.ctx = ctx
	l.mu.Unlock()
	c := cutter{moment: l.moment, txns: journal.NewTransactions(l.lookahead(), l.base), onRelease: l.onRelease}
	for i := l.base.Next; i <= l.end; i++ {
		if err := ctx.Err(); err != nil {
			return 0, err
		}
		if l.endsAtKeyChange(ctx, i) {
			return l.cut(ctx, &c, i, 0)
		}
		keep, found, err := c.at(i)
		if err != nil {
			return 0, err
		}
		if found {
			return l.cut(ctx, &c, i, keep)
		}
		l.publish(i, nil, c.newest)
	}
	return l.end, l.checkEnd()
}

// lookahead returns a view of the log in which Read is not limited to the entries that Advance has
// already checked. Advance uses this view to read the next entry.
func (l *Log) lookahead() journal.Log { return lookaheadLog{l} }

type lookaheadLog struct{ *Log }

func (u lookaheadLog) Read(i paxos.Instance) (paxos.Entry, error) { return u.read(u.ctx, i) }

func (l *Log) publish(i paxos.Instance, last *paxos.Entry, newest time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.chosen = i
	l.last = last
	l.newest = newest
	l.changed.Send()
}

// cut ends the log at a point in time that falls within instance i. It keeps the given number of
// that entry's transactions, drops the rest, and returns the last instance to apply.
func (l *Log) cut(ctx context.Context, c *cutter, i paxos.Instance, keep int) (paxos.Instance, error) {
	if err := l.checkClock(ctx, c, i, keep); err != nil {
		return 0, err
	}
	if keep == 0 {
		return i - 1, nil
	}
	e, err := l.read(ctx, i)
	if err == nil {
		e, err = truncate(e, keep)
	}
	if err != nil {
		return 0, err
	}
	l.publish(i, &e, c.newest)
	return i, nil
}

// checkEnd is called when Advance has read the whole log without finding a transaction past the
// requested point in time. It returns an error if the log may end before that point.
func (l *Log) checkEnd() error {
	switch m := l.moment; {
	case !m.At.IsZero() && !m.At.After(l.to):
		return nil
	case l.gap != nil:
		return l.gap
	case m.latest():
		return nil
	case !m.At.IsZero():
		return endsBefore(l.to, m)
	}
	return hint.Add(fmt.Errorf("the archive has no transaction %s between the full backup and its end at %s", l.moment.Before, RecoveryTarget{At: l.to}),
		"if it committed only seconds ago, repeat the command; 'phxsql log find' shows its GTID and time")
}

// Progress returns the number of instances that Advance has read, the total number of instances,
// and the latest commit time seen.
func (l *Log) Progress() (done, all uint64, newest time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return uint64(l.chosen - l.base.Next + 1), uint64(l.end - l.base.Next + 1), l.newest
}
