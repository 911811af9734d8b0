package telemetry

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"time"
)

// These constants limit the rate of repeated log records. Two records count as equal if they differ
// only in numbers, such as ports and log positions. However, records with different node IDs in the
// attributes "node", "member" or "peer" are not equal.
const (
	repeatWindow = 10 * time.Minute
	repeatInfo   = 100  // maximum number of equal Info records per window
	repeatWarn   = 20   // maximum number of equal warnings or errors per window
	repeatKeys   = 1000 // distinct records tracked; beyond that, all counts are reset
)

// repeats is a log handler that rate-limits repeated records. The last repetition that it lets
// through gets an attribute with the time until which further repetitions are suppressed. The first
// repetition after that time gets an attribute with the number of suppressed records.
type repeats struct {
	out   slog.Handler
	seen  *seenRecords
	attrs string // the handler's own attributes, as text
}

type seenRecords struct {
	mu   sync.Mutex
	list map[string]*seenRecord
}

type seenRecord struct {
	since time.Time
	count int
}

func newRepeats(out slog.Handler) *repeats {
	return &repeats{out: out, seen: &seenRecords{list: map[string]*seenRecord{}}}
}

func (h *repeats) Enabled(ctx context.Context, l slog.Level) bool { return h.out.Enabled(ctx, l) }

func (h *repeats) Handle(ctx context.Context, r slog.Record) error {
	if r.Level < slog.LevelInfo {
		return h.out.Handle(ctx, r)
	}
	limit := repeatInfo
	if r.Level >= slog.LevelWarn {
		limit = repeatWarn
	}
	var key strings.Builder
	key.WriteString(r.Message)
	key.WriteString(h.attrs)
	r.Attrs(func(a slog.Attr) bool {
		writeAttr(&key, a)
		return true
	})
	left, count, until := h.seen.take(key.String(), r.Time, limit)
	if count > limit {
		return nil
	}
	if left > 0 || count == limit {
		r = r.Clone()
	}
	if left > 0 {
		r.AddAttrs(slog.Int(KeySuppressed, left))
	}
	if count == limit {
		r.AddAttrs(slog.Time(KeyQuietUntil, until.UTC()))
	}
	return h.out.Handle(ctx, r)
}

// take counts one occurrence of a log record. Occurrences are counted in periods of repeatWindow,
// and those beyond the limit are suppressed. The results are the number suppressed in the previous
// period, the count in the current period, and the end of the current period. The first result is
// nonzero only for the first occurrence in a period.
func (s *seenRecords) take(key string, now time.Time, limit int) (left, count int, until time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := s.list[key]
	if r == nil || now.Sub(r.since) >= repeatWindow {
		if r != nil {
			left = max(0, r.count-limit)
		} else if len(s.list) >= repeatKeys {
			clear(s.list)
		}
		r = &seenRecord{since: now}
		s.list[key] = r
	}
	r.count++
	return left, r.count, r.since.Add(repeatWindow)
}

// writeAttr writes an attribute as part of the key that identifies repeated records. It omits
// digits, unless the attribute identifies a node.
func writeAttr(b *strings.Builder, a slog.Attr) {
	b.WriteByte(' ')
	b.WriteString(a.Key)
	b.WriteByte('=')
	names := a.Key == KeyNode || a.Key == KeyMember || a.Key == "peer"
	for _, c := range text(a.Value) {
		if names || c < '0' || c > '9' {
			b.WriteRune(c)
		}
	}
}

func (h *repeats) WithAttrs(as []slog.Attr) slog.Handler {
	var b strings.Builder
	b.WriteString(h.attrs)
	for _, a := range as {
		writeAttr(&b, a)
	}
	return &repeats{h.out.WithAttrs(as), h.seen, b.String()}
}

func (h *repeats) WithGroup(name string) slog.Handler {
	return &repeats{h.out.WithGroup(name), h.seen, h.attrs + " " + name + "."}
}
