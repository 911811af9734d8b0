package eventscheduler

import (
	"context"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

// MySQL disables an event when it starts the last run, or if the schedule lies in the past, and
// does not log that. The master logs it instead. The horizon alone would miss a run that has
// written nothing so far, and a disabled event that later gets a new schedule without ENABLE.

const (
	// minLook and maxLook bound the time between two looks at the events, while one of them can end.
	minLook = 25 * time.Millisecond
	maxLook = time.Minute
	// commitDelay is how long the server may take to commit a statement that the journal already has.
	commitDelay = 4 * time.Second
)

// endLogger logs the ends of events during one term.
type endLogger struct {
	*Scheduler
	// logged holds the events that the journal does not know to be disabled, although their end has
	// been logged.
	logged map[eventEnd]bool
}

// eventEnd identifies the end of one schedule of an event.
type eventEnd struct {
	schema, name string
	last         int64
}

func endOf(e sqladmin.Event) eventEnd { return eventEnd{e.Schema, e.Name, e.Last.Unix()} }

// keepLogging logs the ends of events until ctx ends. It is idle unless an event changes or is
// about to end.
func (l *endLogger) keepLogging(ctx context.Context) {
	backoff := retry.Backoff{Min: time.Second, Max: maxEventRetryDelay}
	for changedAt := time.Now(); ctx.Err() == nil; {
		changed, started := l.Journal.EventsChanged(), l.started.Wait()
		events, err := l.logEnds(ctx)
		var again <-chan time.Time
		if err != nil && ctx.Err() == nil {
			l.Logger.Info("end of an event not logged yet", telemetry.KeyError, err)
			again = time.After(backoff.Next())
		} else if wait, ok := nextLook(events, time.Since(changedAt)); ok {
			backoff.Reset()
			again = time.After(wait)
		}
		select {
		case <-ctx.Done():
		case <-again:
		case <-started:
			changedAt = time.Now()
		case <-changed:
			changedAt = time.Now()
			_ = retry.Sleep(ctx, minLook) // one look serves a burst of statements
		}
	}
}

// nextLook returns how long to wait before the next look at the events, or false if none can end.
// The parameter quiet is the time since the events or the scheduler have changed.
func nextLook(events []sqladmin.Event, quiet time.Duration) (wait time.Duration, ok bool) {
	wait = maxLook
	if quiet < commitDelay {
		wait, ok = quiet, true
	}
	for _, e := range events {
		if e.Status != sqladmin.StatusEnabled || e.Last.IsZero() {
			continue
		}
		ok = true
		if left := e.Last.Sub(e.Now); left > time.Second {
			wait = min(wait, left-time.Second)
		} else { // MySQL starts an event up to a second late, and never while the scheduler is off
			wait = min(wait, min(-left, quiet)/20)
		}
	}
	return max(wait, minLook), ok
}

// logEnds logs each event that the server has disabled by itself, and returns all events.
func (l *endLogger) logEnds(ctx context.Context) ([]sqladmin.Event, error) {
	if _, err := l.Disabled(ctx); err != nil {
		return nil, err
	}
	events, err := l.Events.List(ctx)
	if err != nil {
		return nil, err
	}
	l.logged = l.stillUnknown(events, l.logged)
	isNew := func(e sqladmin.Event) bool { return l.isUnknown(e) && !l.logged[endOf(e)] }
	// The server drops an event that is not preserved after the run, and logs that. An ALTER EVENT
	// would stop a replica that has never had the event, because its schedule had already ended. Any
	// commit moves the horizon past the run.
	for _, e := range events {
		if isNew(e) && !e.Preserved && e.HasRun {
			if err := l.Events.LogTime(ctx, e.Schema); err != nil {
				return nil, err
			}
			l.logged[endOf(e)] = true
		}
	}
	isPreserved := func(e sqladmin.Event) bool { return isNew(e) && e.Preserved }
	if !slices.ContainsFunc(events, isPreserved) {
		return events, nil
	}
	altered, err := l.Events.LogDisabled(ctx, isPreserved)
	if err != nil {
		return nil, err
	}
	for _, e := range altered {
		l.logged[endOf(e)] = l.isUnknown(e)
	}
	return events, nil
}

// isUnknown reports whether an event is disabled without the journal's knowledge.
func (l *endLogger) isUnknown(e sqladmin.Event) bool {
	return e.Status == sqladmin.StatusDisabled && !l.Journal.Disabled().Has(e.Schema, e.Name)
}

// stillUnknown returns those of the given ends that still apply to an event.
func (l *endLogger) stillUnknown(events []sqladmin.Event, ends map[eventEnd]bool) map[eventEnd]bool {
	kept := map[eventEnd]bool{}
	for _, e := range events {
		if ends[endOf(e)] && l.isUnknown(e) {
			kept[endOf(e)] = true
		}
	}
	return kept
}
