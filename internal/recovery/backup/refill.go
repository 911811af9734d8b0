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
		same, err := v.Continues(w.log, gap)
		if err != nil {
			return err
		}
		if !same {
			continue // the objects before the gap belong to another history, so the gap must not be filled
		}
		w.next = max(gap.First, w.log.First())
		w.newest = newestBefore(v.Spans(), w.next, s.archived.Load().Newest)
		w.clock.Newest = w.newest
		if err := w.upload(ctx, gap.Last); err != nil {
			return err
		}
	}
	return nil
}

// newestBefore returns an upper bound on the commit times before instance i.
func newestBefore(spans []archive.Span, i paxos.Instance, fallback time.Time) time.Time {
	if n := slices.IndexFunc(spans, func(s archive.Span) bool { return s.Last+1 >= i }); n >= 0 {
		return spans[n].Newest
	}
	return fallback
}

// resealLog makes the archived log readable for a test restore, starting at the given instance. A
// test restore can decrypt only the objects that this process has written; see archive.KeyCache.
// resealLog therefore encrypts and uploads all other log objects again, using the entries in this
// node's log. Entries that this node has trimmed are skipped.
func (s *session) resealLog(ctx context.Context, next paxos.Instance) error {
	s.rewriting.Lock()
	defer s.rewriting.Unlock()
	spans, err := s.archive.Spans(ctx, next)
	if err != nil {
		return err
	}
	chain, _ := archive.Chain(spans, next)
	for _, span := range chain {
		if s.b.keyCache.HasLog(span) {
			continue
		}
		w := s.writer()
		w.next = max(span.First, w.log.First())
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
