package agent

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

// maxEventRetryDelay is the maximum backoff between attempts to enable scheduled events.
const maxEventRetryDelay = 15 * time.Second

// scheduledEvents enables the server's scheduled events while the server is the master. The work is
// done in the background, so that an event that cannot be enabled never blocks a promotion.
type scheduledEvents struct {
	// disabled returns a function that reports whether a given scheduled event must stay disabled.
	// The field is set before the server first starts.
	disabled func(ctx context.Context) (func(schema, name string) bool, error)
	// allowed returns engine.run_events and a channel that is closed when the settings change.
	allowed func() (bool, <-chan struct{})
	// offAsOnSource reports whether the event scheduler must stay off, because it was off on the
	// server that the cluster was imported from. The ENABLE or DISABLE status of each event is
	// restored anyway.
	offAsOnSource func() bool

	mu      sync.Mutex
	end     context.CancelFunc // cancels the background goroutine; nil if none is running
	ended   chan struct{}
	problem error // why some events are off, or nil
}

// EnableEvents starts enabling the replicated scheduled events in the background. Failures are
// retried until DisableEvents or MakeReadOnly is called, or the server exits.
//
// EnableEvents also deletes the relay logs. The deletion is unrelated to scheduled events. It
// happens here because every other step of a promotion keeps clients waiting.
func (d *localServer) EnableEvents(step context.Context) error {
	d.events.stop()
	ctx, cancel := context.WithCancel(context.Background())
	ended, gone := make(chan struct{}), d.Exited()
	e := &d.events
	e.mu.Lock()
	e.end, e.ended = cancel, ended
	e.mu.Unlock()
	go func() {
		defer close(ended)
		go func() {
			select {
			case <-gone:
				cancel()
			case <-ctx.Done():
			}
		}()
		d.keepEnabling(ctx)
		cancel()
	}()
	return d.Replica.Reset(step)
}

// keepEnabling starts or stops the event scheduler according to the setting engine.run_events,
// until ctx ends.
func (d *localServer) keepEnabling(ctx context.Context) {
	backoff := retry.Backoff{Min: time.Second, Max: maxEventRetryDelay}
	for enabled := false; ctx.Err() == nil; {
		allowed, changed := d.events.allowed()
		var err error
		if !allowed {
			err = d.pauseEvents(ctx)
		} else if !enabled {
			err = d.enableEvents(ctx)
		}
		if ctx.Err() != nil {
			return
		}
		if was := d.events.report(err); err != nil && (was == nil || err.Error() != was.Error()) {
			d.log.Warn("events not enabled", telemetry.KeyError, err)
		}
		var again <-chan time.Time
		if enabled = allowed && err == nil; !enabled {
			again = time.After(backoff.Next())
		}
		select {
		case <-ctx.Done():
		case <-changed:
		case <-again:
		}
	}
}

var errEventsPaused = hint.Add(errors.New(config.RunEventsKey+" is false, as it is after a restore, or an import from a server whose scheduler was off"),
	"to run them: phxsql config set "+config.RunEventsKey+" true")

// pauseEvents stops the event scheduler. It returns errEventsPaused if any events exist.
func (d *localServer) pauseEvents(ctx context.Context) error {
	if err := d.Server.Events.Disable(ctx); err != nil {
		return err
	}
	if d.events.offAsOnSource() {
		disabled, err := d.events.disabled(ctx)
		if err == nil {
			err = d.Server.Events.RestoreStatus(ctx, disabled)
		}
		if err != nil {
			return err
		}
	}
	if n, err := d.Server.Events.Count(ctx); err != nil || n == 0 {
		return err
	}
	return errEventsPaused
}

// eventsAllowed returns a function that reads the setting engine.run_events, for use as
// scheduledEvents.allowed. The returned function reads the setting directly from the journal,
// because Agent.settings lags behind the journal. The value fromFile applies if the cluster
// settings do not contain the key.
func eventsAllowed(j *journal.Journal, fromFile bool) func() (bool, <-chan struct{}) {
	return func() (bool, <-chan struct{}) {
		s, changed := j.Settings()
		if v, ok := s.Values[config.RunEventsKey]; ok {
			return v.Value == "true", changed
		}
		return fromFile, changed
	}
}

func (d *localServer) enableEvents(ctx context.Context) error {
	disabled, err := d.events.disabled(ctx)
	if err != nil {
		return err
	}
	return d.Server.Events.Enable(ctx, disabled)
}

// DisableEvents prevents further scheduled events from starting.
func (d *localServer) DisableEvents(ctx context.Context) error {
	d.events.stop()
	return d.Server.Events.Disable(ctx)
}

// stop cancels the goroutine that EnableEvents started, and waits for it.
func (e *scheduledEvents) stop() {
	e.mu.Lock()
	end, ended := e.end, e.ended
	e.end, e.problem = nil, nil
	e.mu.Unlock()
	if end != nil {
		end()
		<-ended
	}
}

// report records the result of the latest attempt to enable the scheduled events, and returns the
// previous attempt's result.
func (e *scheduledEvents) report(err error) (was error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	was, e.problem = e.problem, err
	return was
}

// problems returns a problem if scheduled events are not running on the master.
func (e *scheduledEvents) problems() []api.Problem {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.problem == nil {
		return nil
	}
	return []api.Problem{{
		Name: "events_off", Reason: "scheduled events are not running on this master: " + e.problem.Error(),
		Hint: cmp.Or(hint.Of(e.problem), "retried automatically; an event in a read-only schema can be enabled when the schema is writable"),
	}}
}

// disabledEvents determines from the log which scheduled events are disabled.
func (a *Agent) disabledEvents(ctx context.Context) (func(schema, name string) bool, error) {
	if err := a.journal.Wait(ctx, a.group.Chosen()); err != nil {
		return nil, err
	}
	return a.journal.Disabled().Has, nil
}
