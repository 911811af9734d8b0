package sqladmin

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/platform/retry"
)

// MySQL logs neither that it has started a scheduled event, nor that it has disabled one whose
// schedule has ended. A server that takes over the events would therefore repeat runs. The rule
// that prevents this is: a due time up to the horizon belongs to an earlier server.

// maxClockWait is the longest time that a server waits for its clock to pass the horizon. A horizon
// that is further ahead comes from a wrong clock, which must not stop all events.
const maxClockWait = time.Minute

// Horizon says which runs of scheduled events earlier servers may have started.
type Horizon struct {
	// Through is the latest due time that may have been started, by the earlier server's clock.
	Through time.Time `json:"through"`
	// Pending names one-time events that were due by then, but are known not to have started.
	Pending [][2]string `json:"pending,omitempty"`
}

// Timing is the schedule of an event, as the server saw it at one moment. All times are whole
// seconds of the server's clock.
type Timing struct {
	Now     time.Time
	Last    time.Time // the last due time; zero if the schedule has no end
	Altered time.Time // the time of the last CREATE EVENT or ALTER EVENT

	Once      bool // the schedule is AT, not EVERY
	Preserved bool // ON COMPLETION PRESERVE
	HasRun    bool // this server has started the event, possibly under an earlier schedule
}

// IsOver reports whether no due time lies in the future.
func (t Timing) IsOver() bool { return !t.Last.IsZero() && !t.Last.After(t.Now) }

// Ended reports whether an event must not run again under its present schedule. An overdue one-time
// event beyond the horizon has not ended. A recurring event never makes up for a run, as on a
// server that restarts.
//
// A recurring event also counts as ended in the second before its last due time, which may pass
// before the scheduler has started. An enabled event without a next due time would corrupt the
// order of MySQL's queue, so that other events start late or never.
func (h Horizon) Ended(e Event) bool {
	switch {
	case !e.Once:
		return !e.Last.IsZero() && e.Last.Sub(e.Now) <= time.Second
	case e.Last.IsZero(), e.Last.After(h.Through), slices.Contains(h.Pending, [2]string{e.Schema, e.Name}):
		return false
	}
	// An event that was enabled on this server after the horizon runs, even if it is overdue.
	return e.Status != StatusEnabled || !e.Altered.After(h.Through)
}

// eventAction is what a server that takes over does to an event.
type eventAction int

const (
	keepEvent eventAction = iota
	enableEvent
	disableEvent
	dropEvent
)

// action decides about an event. The parameter disabled is true if the log says that the event is
// disabled.
func (h Horizon) action(e Event, disabled bool) eventAction {
	switch {
	case e.Status == StatusDisabled && disabled:
		return keepEvent
	case e.Status == StatusDisabled, e.replicated() && disabled:
		return disableEvent
	case h.Ended(e) && !e.Once && !e.Preserved:
		return dropEvent
	case h.Ended(e): // a one-time event is kept in any case, because its run may not have finished
		return disableEvent
	case e.replicated():
		return enableEvent
	}
	return keepEvent
}

// await returns when the server's clock has left the second of the horizon. Until then, a recurring
// event would repeat the due times of an earlier server whose clock is ahead.
func (h Horizon) await(ctx context.Context, conn *sql.Conn) error {
	for {
		var micros int64
		if err := conn.QueryRowContext(ctx, "SELECT TIMESTAMPDIFF(MICROSECOND, '1970-01-01', UTC_TIMESTAMP(6))").Scan(&micros); err != nil {
			return fmt.Errorf("read the server's clock: %w", err)
		}
		left := h.Through.Truncate(time.Second).Add(time.Second).Sub(time.UnixMicro(micros))
		if left <= 0 || left > maxClockWait {
			return nil
		}
		if err := retry.Sleep(ctx, left); err != nil {
			return err
		}
	}
}

// timingColumns selects a timingRow from information_schema.events. That table shows a schedule in
// the event's time zone, in which MySQL also adds the intervals.
const timingColumns = `UNIX_TIMESTAMP(), FLOOR(UNIX_TIMESTAMP(last_altered)),
	event_type = 'ONE TIME', on_completion = 'PRESERVE', last_executed IS NOT NULL,
	TIMESTAMPDIFF(SECOND, '1970-01-01', CONVERT_TZ(execute_at, time_zone, '+00:00')),
	TIMESTAMPDIFF(SECOND, '1970-01-01', CONVERT_TZ(UTC_TIMESTAMP(), '+00:00', time_zone)),
	TIMESTAMPDIFF(SECOND, '1970-01-01', starts), TIMESTAMPDIFF(SECOND, '1970-01-01', ends),
	COALESCE(interval_value, ''), COALESCE(interval_field, '')`

// timingRow holds the values of timingColumns. Times are seconds since 1970.
type timingRow struct {
	now, altered            int64
	once, preserved, hasRun bool
	at                      sql.NullInt64
	localNow, starts, ends  sql.NullInt64 // in the event's time zone
	value, field            string
}

func (r *timingRow) fields() []any {
	return []any{&r.now, &r.altered, &r.once, &r.preserved, &r.hasRun, &r.at, &r.localNow, &r.starts, &r.ends, &r.value, &r.field}
}

func (r *timingRow) timing() Timing {
	at := func(seconds int64) time.Time { return time.Unix(seconds, 0).UTC() }
	t := Timing{Now: at(r.now), Altered: at(r.altered), Once: r.once, Preserved: r.preserved, HasRun: r.hasRun}
	switch {
	case r.at.Valid:
		t.Last = at(r.at.Int64)
	case r.localNow.Valid && r.starts.Valid && r.ends.Valid:
		last := lastDue(at(r.starts.Int64), at(r.ends.Int64), r.value, r.field)
		t.Last = at(last.Unix() - r.localNow.Int64 + r.now)
	}
	return t
}

// lastDue returns the last due time of a recurring schedule with an interval such as '1-6'
// YEAR_MONTH.
func lastDue(starts, ends time.Time, value, field string) time.Time {
	months := monthsOf(value, field)
	if months == 0 {
		seconds := max(int64(periodOf(value, field)/time.Second), 1)
		return time.Unix(ends.Unix()-(ends.Unix()-starts.Unix())%seconds, 0).UTC()
	}
	between := (ends.Year()-starts.Year())*12 + int(ends.Month()-starts.Month())
	n := between - between%months
	if addMonths(starts, n).After(ends) {
		n -= months
	}
	return addMonths(starts, n)
}

// monthsOf returns the length of an interval in months, or 0 if its unit is shorter than a month.
func monthsOf(value, field string) int {
	first, second, _ := strings.Cut(strings.Trim(value, "'"), "-")
	n, _ := strconv.Atoi(first) // the server limits the numbers
	rest, _ := strconv.Atoi(second)
	switch field {
	case "MONTH":
		return n
	case "QUARTER":
		return 3 * n
	case "YEAR", "YEAR_MONTH":
		return 12*n + rest
	}
	return 0
}

// addMonths adds months as MySQL does: a day that the resulting month lacks becomes its last day.
func addMonths(t time.Time, months int) time.Time {
	sum := t.AddDate(0, months, 0)
	if sum.Day() != t.Day() {
		return sum.AddDate(0, 0, -sum.Day())
	}
	return sum
}
