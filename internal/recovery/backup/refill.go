package backup

import (
	"context"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/recovery/archive"
	"github.com/phxsql/phxsql/paxos"
)

// refillLog uploads the missing and damaged parts of the archived log again, from an instance on, as
// far as this node still has them.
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
			continue // the gap separates two histories
		}
		w.next = max(gap.First, w.log.First())
		w.newest = newestBefore(v.Spans(), w.next, s.archived.Load().Newest)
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

// resealLog rewrites the log objects from next on that another process wrote, so that a trial
// restore can decrypt them; see archive.KeyCache. It skips entries that this node has trimmed.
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
		w.next, w.newest, w.size = max(span.First, w.log.First()), span.Newest, archive.MaxObject
		if err := w.upload(ctx, span.Last); err != nil {
			return err
		}
	}
	return nil
}

// upload sends the chosen log through an instance, without merging.
func (w *logWriter) upload(ctx context.Context, last paxos.Instance) error {
	for last = min(last, w.log.Chosen()); w.next <= last; {
		if err := w.put(ctx, last); err != nil {
			return err
		}
	}
	return nil
}
