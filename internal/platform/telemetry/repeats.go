package telemetry

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"time"
)

// The limits of what is said again and again. Records are the same if they differ in nothing
// but numbers, such as ports and instances, of the same nodes.
const (
	repeatWindow = 10 * time.Minute
	repeatInfo   = 100  // of one record in a window
	repeatWarn   = 20   // the same, for warnings and errors
	repeatKeys   = 1000 // records that are told apart; then all are forgotten
)

// repeats keeps a record that comes again and again from filling the log. The last one that is
// written says until when there will be none, the next one after that how many were left out.
type repeats struct {
	out   slog.Handler
	seen  *seenRecords
	attrs string // of the handler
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
		r.AddAttrs(slog.Int(KeyLeftOut, left))
	}
	if count == limit {
		r.AddAttrs(slog.Time(KeyQuietTill, until.UTC()))
	}
	return h.out.Handle(ctx, r)
}

// take counts a record: the how many-th it is in its window, when that ends, and, with the
// first, how many were left out in the one before.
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

// writeAttr writes an attribute without its numbers, but for those that name a node.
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
