package eventscheduler

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

// A new master must know how far earlier masters have run the events. That horizon is the commit
// time of the last transaction in the log: a run that was due later has committed nothing, whether
// its master was killed or partitioned. The commit time and the due times come from the same clock.
// The rule also holds for the source of an import, and for a log that an earlier release has
// written.
//
// A master that keeps committing after it has stopped its scheduler would push that horizon past
// events that never ran. It therefore records the true horizon in StopKey.

// StopKey is the setting that holds the horizon while the scheduler is stopped.
const StopKey journal.Key[Stop] = "events.stopped"

const (
	// maxPending limits Horizon.Pending, so that it fits into a setting. Further events count as
	// started.
	maxPending = 50
	// stopTimeout limits how long the record of a stop can delay a demotion.
	stopTimeout = 2 * time.Second
)

// Stop records that the scheduler has stopped. It is outdated once another server has committed.
type Stop struct {
	sqladmin.Horizon
	// Server is the server_uuid of the master. It is empty after a restore.
	Server string `json:"server,omitempty"`
}

// commit is a transaction of the log. The zero value means that there is none.
type commit struct {
	server string
	at     time.Time
}

// horizonOf returns the horizon, given the record of a stop or nil, and the last commit after that
// record. If the log has been trimmed of both, any event that is due by now may have started.
func horizonOf(stop *Stop, last commit, now time.Time) sqladmin.Horizon {
	switch {
	case stop != nil && (last == commit{} || last.server == stop.Server):
		return stop.Horizon
	case last != commit{}:
		return sqladmin.Horizon{Through: last.at}
	}
	return sqladmin.Horizon{Through: now}
}

// readHorizon returns the horizon that follows from the given transactions of the log.
func readHorizon(ctx context.Context, j *journal.Journal, executed *gtid.Set) (sqladmin.Horizon, error) {
	settings, _ := j.Settings()
	g, at, err := journal.LastCommit(ctx, j, StopKey.ChangedAt(settings), executed.Contains)
	if err != nil {
		return sqladmin.Horizon{}, fmt.Errorf("find the last commit: %w", err)
	}
	var last commit
	if g.GNO != 0 {
		last = commit{g.UUID.String(), at}
	}
	if stop, ok := StopKey.Lookup(settings); ok {
		return horizonOf(&stop, last, time.Now()), nil
	}
	return horizonOf(nil, last, time.Now()), nil
}

// term is the state of one period in which this node's server accepts writes. Only one goroutine
// uses it at a time: that of Start, and after Stop the caller of End.
type term struct {
	epoch   journal.Epoch
	exited  <-chan struct{}   // is closed when the server has exited
	before  *gtid.Set         // the transactions before the term
	horizon *sqladmin.Horizon // nil until it is needed
	running bool              // the scheduler may have run since the horizon
}

// Begin must be called before the server accepts writes. Later commits do not count for the
// horizon. The channel is closed when the server has exited.
func (e *Scheduler) Begin(exited <-chan struct{}) {
	e.Stop()
	e.term = &term{epoch: e.Journal.Epoch(), exited: exited, before: e.Journal.Executed()}
}

// End is like Stop, and also tells the next master which events have not started. A failure is only
// logged: that master then takes the events for started.
func (e *Scheduler) End(ctx context.Context) {
	e.Stop()
	t := e.term
	e.term = nil
	if t == nil {
		return
	}
	select {
	case <-t.exited: // after a crash, the server may have forgotten that it has started an event
		return
	default:
	}
	ctx, cancel := context.WithTimeout(ctx, stopTimeout)
	defer cancel()
	if _, err := e.stopScheduler(ctx, t); err != nil {
		e.Logger.Info("stop of the event scheduler not recorded", telemetry.KeyError, err)
	}
}

// takeover returns what the server needs to give the events their status.
func (e *Scheduler) takeover(ctx context.Context, t *term) (sqladmin.Takeover, error) {
	disabled, err := e.Disabled(ctx)
	if err != nil {
		return sqladmin.Takeover{}, err
	}
	if err := e.loadHorizon(ctx, t); err != nil {
		return sqladmin.Takeover{}, err
	}
	warn := func(event sqladmin.Event) {
		e.Logger.Warn("one-time event disabled, because an earlier master may have started it",
			telemetry.KeyName, event.Schema+"."+event.Name, telemetry.KeyHint, "if its work is missing, give it a new schedule with ALTER EVENT")
	}
	return sqladmin.Takeover{Horizon: *t.horizon, Disabled: disabled, OnEnded: warn}, nil
}

func (e *Scheduler) loadHorizon(ctx context.Context, t *term) error {
	if t.horizon != nil {
		return nil
	}
	h, err := readHorizon(ctx, e.Journal, t.before)
	if err == nil {
		t.horizon = &h
	}
	return err
}

// stopScheduler stops the server's scheduler, and returns the events. It records the stop if a
// one-time event can still run.
func (e *Scheduler) stopScheduler(ctx context.Context, t *term) ([]sqladmin.Event, error) {
	if err := e.Events.Disable(ctx); err != nil {
		return nil, err
	}
	events, err := e.Events.List(ctx)
	if err != nil || len(events) == 0 {
		return nil, err
	}
	if t.running {
		t.horizon, t.running = new(horizonAtStop(*t.horizon, events)), false
	}
	disabled := e.Journal.Disabled()
	if !slices.ContainsFunc(events, func(e sqladmin.Event) bool { return e.Once && !disabled.Has(e.Schema, e.Name) }) {
		return events, nil
	}
	if err := e.loadHorizon(ctx, t); err != nil {
		return nil, err
	}
	return events, e.record(ctx, t, &Stop{Horizon: *t.horizon, Server: t.epoch.ServerUUID.String()})
}

// horizonAtStop returns the horizon of a server whose scheduler has just stopped, given the horizon
// with which it has started. The server disables a one-time event before it starts the run.
func horizonAtStop(before sqladmin.Horizon, events []sqladmin.Event) sqladmin.Horizon {
	h := sqladmin.Horizon{Through: before.Through}
	for _, e := range events {
		if e.Now.After(h.Through) {
			h.Through = e.Now
		}
		if e.Once && e.IsOver() && e.Status != sqladmin.StatusDisabled && !before.Ended(e) && len(h.Pending) < maxPending {
			h.Pending = append(h.Pending, [2]string{e.Schema, e.Name})
		}
	}
	return h
}

// record stores the record of a stop, or removes it if stop is nil.
func (e *Scheduler) record(ctx context.Context, t *term, stop *Stop) error {
	change := func(now *journal.Settings) (entry.Change, error) {
		c := entry.Change{By: "phxsql"}
		if e.Journal.Epoch().Number != t.epoch.Number {
			return c, journal.ErrSuperseded
		}
		if stop == nil {
			StopKey.Unset(&c, now)
			return c, nil
		}
		if err := StopKey.Set(&c, *stop); err != nil || c.Set[string(StopKey)] == StopKey.Stored(now).Value {
			return entry.Change{}, err
		}
		return c, nil
	}
	if now, _ := e.Journal.Settings(); stop == nil && !StopKey.IsSet(now) {
		return nil
	}
	if _, err := e.Change(ctx, change); err != nil {
		return fmt.Errorf("record the state of the event scheduler: %w", err)
	}
	return nil
}

// Handover tells a server outside the cluster which events must not run there, and the horizon. The
// master must be read-only.
func (e *Scheduler) Handover(ctx context.Context) (ended []sqladmin.Event, through time.Time, err error) {
	h, err := readHorizon(ctx, e.Journal, e.Journal.Executed())
	if err != nil {
		return nil, through, err
	}
	events, err := e.Events.List(ctx)
	disabled := e.Journal.Disabled()
	ended = slices.DeleteFunc(events, func(e sqladmin.Event) bool {
		return e.Status != sqladmin.StatusDisabled && !disabled.Has(e.Schema, e.Name) && (!e.Once || !h.Ended(e))
	})
	return ended, h.Through, err
}
