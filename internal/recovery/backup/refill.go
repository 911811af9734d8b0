package backup

import (
	"context"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/recovery/archive"
	"github.com/phxsql/phxsql/paxos"
)

// refillLog uploads the missing and damaged parts of the archived log again, starting at the given
// instance. It can upload only the entries that this node still has.
func (s *session) refillLog(ctx context.Context, v *archive.Inventory, next paxos.Instance) error {
	s.rewriting.Lock()
	defer s.rewriting.Unlock()
	for _, gap := range v.Gaps(next) {
		w := s.writer()
		if gap.Last < w.log.First() {
			continue
		}
		spans, err := s.archive.Spans(ctx, max(w.log.First(), 2)-1)
		if err != nil {
			return err
		}
		keys, err := s.archive.KeyHistory(ctx)
		if err != nil {
			return err
		}
		same, err := archive.Continues(w.log, spans, gap)
		if err != nil {
			return err
		}
		if !same {
			continue // the objects before the gap belong to another history, so the gap must not be filled
		}
		w.next = max(gap.First, w.log.First())
		w.labeled = !keys.Uses(w.to) || w.next < keys.Since()
		w.newest = newestBefore(spans, w.next, s.archived.Load().Newest)
		w.clock.Newest = w.newest
		if err := w.upload(ctx, gap.Last); err != nil {
			return err
		}
	}
	return nil
}

// mayRefill reports whether the archive lacks entries that this node still has.
func (s *session) mayRefill(v *archive.Inventory) bool {
	return slices.ContainsFunc(v.Gaps(v.FirstNeeded()), func(gap *archive.GapError) bool { return gap.Last >= s.b.o.Log.First() })
}

// newestBefore returns an upper bound on the commit times before instance i.
func newestBefore(spans []archive.Span, i paxos.Instance, fallback time.Time) time.Time {
	if n := slices.IndexFunc(spans, func(s archive.Span) bool { return s.Last+1 >= i }); n >= 0 {
		return spans[n].Newest
	}
	return fallback
}

// resealLog uploads a second copy of the log objects that other processes have written, starting at the
// given instance. The originals may be encrypted for other keys, and a test restore cannot decrypt them
// in any case; see archive.KeyCache. Entries that this node has trimmed are skipped.
func (s *session) resealLog(ctx context.Context, next paxos.Instance) error {
	s.rewriting.Lock()
	defer s.rewriting.Unlock()
	spans, err := s.archive.Spans(ctx, next)
	if err != nil {
		return err
	}
	chain, _ := archive.Chain(spans, next)
	own := slices.DeleteFunc(spans, func(span archive.Span) bool { return !s.b.keyCache.HasLog(span) })
	for _, span := range chain {
		if s.b.keyCache.HasLog(span) {
			continue
		}
		w := s.writer()
		w.labeled = true
		w.next = max(span.First, next, w.log.First())
		if copied, _ := archive.Chain(own, w.next); len(copied) > 0 {
			w.next = copied[len(copied)-1].Last + 1
		}
		w.newest = span.Newest
		w.size = archive.MaxObject
		if err := w.upload(ctx, span.Last); err != nil {
			return err
		}
	}
	return nil
}

// upload archives the chosen log up to and including the given instance. It does not merge small
// objects.
func (w *logWriter) upload(ctx context.Context, last paxos.Instance) error {
	for last = min(last, w.log.Chosen()); w.next <= last; {
		if err := w.put(ctx, last); err != nil {
			return err
		}
	}
	return nil
}
