package telemetry

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"time"

	"github.com/phxsql/phxsql/internal/platform/display"
)

// LogOptions configure a node's log.
type LogOptions struct {
	Level  string // debug, info, warn, error; empty is info
	Format string // text, json; empty is text
	// Events, if not nil, also receives the records of level Info and above.
	Events *Events
	// Rewrite, if not nil, returns the text that is written for an attribute. It does not affect Events.
	Rewrite func(key, value string) string
}

// NewLogger returns a logger that writes to w. Times are in UTC, so that the logs of several
// machines can be compared.
func NewLogger(w io.Writer, o LogOptions) (*slog.Logger, error) {
	var level slog.Level
	if o.Level != "" {
		if err := level.UnmarshalText([]byte(o.Level)); err != nil {
			return nil, fmt.Errorf("set log level: %w", err)
		}
	}
	ho := &slog.HandlerOptions{Level: level, ReplaceAttr: o.plainAttr}
	var h slog.Handler
	switch o.Format {
	case "", "text":
		h = slog.NewTextHandler(w, ho)
	case "json":
		h = slog.NewJSONHandler(w, ho)
	default:
		return nil, fmt.Errorf("set log format: %q is neither text nor json", o.Format)
	}
	if o.Events != nil {
		h = &tee{out: h, events: o.Events}
	}
	return slog.New(newRepeats(h)), nil
}

// plainAttr converts a record's time to UTC, formats durations in human-readable form, and masks password hashes.
// It is used for both log formats.
func (o LogOptions) plainAttr(groups []string, a slog.Attr) slog.Attr {
	switch {
	case len(groups) == 0 && a.Key == slog.TimeKey && a.Value.Kind() == slog.KindTime:
		a.Value = slog.TimeValue(a.Value.Time().UTC())
	case a.Key == KeyError && a.Value.Any() == nil: // Rewrite would make it look like an error that is hidden
		return slog.Attr{}
	case a.Value.Kind() == slog.KindDuration:
		a.Value = slog.StringValue(a.Value.Duration().String())
	case a.Value.Kind() == slog.KindString, a.Value.Kind() == slog.KindAny:
		whole := a.Value.String()
		masked := display.WithoutHashes(whole)
		if o.Rewrite != nil && a.Key != slog.MessageKey && a.Key != slog.LevelKey {
			masked = o.Rewrite(a.Key, masked)
		}
		if masked != whole {
			a.Value = slog.StringValue(masked)
		}
	}
	return a
}

// tee passes records to a handler and to the event ring buffer.
type tee struct {
	out    slog.Handler
	events *Events
	attrs  []slog.Attr
	group  string
}

func (t *tee) Enabled(ctx context.Context, l slog.Level) bool {
	return l >= slog.LevelInfo || t.out.Enabled(ctx, l)
}

func (t *tee) Handle(ctx context.Context, r slog.Record) error {
	if r.Level >= slog.LevelInfo {
		t.events.add(t.event(r))
	}
	if !t.out.Enabled(ctx, r.Level) {
		return nil
	}
	return t.out.Handle(ctx, r)
}

func (t *tee) event(r slog.Record) Event {
	e := Event{Time: r.Time.UTC(), Level: levelName(r.Level), Message: r.Message}
	add := func(a slog.Attr, prefix string) {
		if len(e.Attrs) < maxEventAttrs {
			e.Attrs = append(e.Attrs, EventAttr{prefix + a.Key, display.Clip(text(a.Value), maxEventText)})
		}
	}
	for _, a := range t.attrs {
		add(a, "")
	}
	r.Attrs(func(a slog.Attr) bool {
		add(a, t.group)
		return true
	})
	return e
}

func text(v slog.Value) string {
	v = v.Resolve()
	if v.Kind() == slog.KindTime {
		return v.Time().UTC().Format(time.RFC3339Nano)
	}
	return display.WithoutHashes(v.String())
}

func levelName(l slog.Level) string {
	switch {
	case l >= slog.LevelError:
		return "error"
	case l >= slog.LevelWarn:
		return "warn"
	}
	return "info"
}

func (t *tee) WithAttrs(as []slog.Attr) slog.Handler {
	c := *t
	c.out = t.out.WithAttrs(as)
	c.attrs = append([]slog.Attr(nil), t.attrs...)
	for _, a := range as {
		c.attrs = append(c.attrs, slog.Attr{Key: t.group + a.Key, Value: a.Value})
	}
	return &c
}

func (t *tee) WithGroup(name string) slog.Handler {
	c := *t
	c.out = t.out.WithGroup(name)
	if name != "" {
		c.group = t.group + name + "."
	}
	return &c
}
