package control

import (
	"log/slog"
	"time"

	"github.com/phxsql/phxsql/internal/admin/events"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

// The milestones of a failover, in order.
const (
	markDetected = "detected"      // the old leader's lease has expired on this node; omitted after a transfer
	markElected  = "elected"       // this node leads
	markReady    = "ready"         // this node knows all previously chosen entries
	markEpoch    = "epoch_chosen"  // this node's epoch entry was read back from the log
	markApplied  = "applied"       // the server has executed everything before the epoch
	markStopped  = "replica_off"   // replication is off
	markAttached = "tail_attached" // the tail is attached
	markWritable = "writable"      // the server accepts writes
	markOpen     = "gate_open"     // clients are admitted
)

// timeline measures how long each phase of one promotion took. It belongs to
// the loop's goroutine.
type timeline struct {
	log   *slog.Logger
	start time.Time
	last  time.Time
	steps []slog.Attr
	took  []events.Phase
	seen  map[string]bool
}

// begin starts the timeline of a new promotion, at the time of the event that caused the promotion.
func (t *timeline) begin(cause string, at time.Time) {
	t.start, t.last = at, at
	t.steps = append(t.steps[:0:0], slog.String(telemetry.KeyReason, cause))
	t.took, t.seen = nil, map[string]bool{}
}

// mark records that a milestone was reached, which ends the current phase. Repeated marks with the
// same name are ignored.
func (t *timeline) mark(name string, now time.Time) {
	if t.seen == nil || t.seen[name] {
		return
	}
	t.seen[name] = true
	took := now.Sub(t.last).Round(10 * time.Microsecond)
	t.steps, t.took = append(t.steps, slog.Duration(name, took)), append(t.took, events.Phase{Name: name, Took: took})
	t.last = now
}

// finish logs the completed promotion once, and returns its total duration and the duration of each
// phase.
func (t *timeline) finish(now time.Time, epoch uint64) (time.Duration, []events.Phase) {
	if t.seen == nil {
		return 0, nil
	}
	t.mark(markOpen, now)
	attrs := []any{
		slog.Uint64(telemetry.KeyEpoch, epoch),
		slog.Duration(telemetry.KeyDuration, now.Sub(t.start).Round(10*time.Microsecond)),
		slog.GroupAttrs("phases", t.steps...),
	}
	t.log.Info("this node is the master", attrs...)
	t.seen = nil
	return now.Sub(t.start), t.took
}

// drop discards the timeline of an unfinished promotion.
func (t *timeline) drop() { t.seen = nil }
