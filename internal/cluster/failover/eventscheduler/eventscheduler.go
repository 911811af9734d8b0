// Package eventscheduler runs the scheduled events on the master, as engine.run_events permits.
// An event starts at most once for each due time, across all masters.
package eventscheduler

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/notify"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

// maxEventRetryDelay is the maximum backoff between attempts to enable scheduled events.
const maxEventRetryDelay = 15 * time.Second

// Scheduler enables the server's scheduled events while the server is the master. The work is
// done in the background, so that an event that cannot be enabled never blocks a promotion.
type Scheduler struct {
	Events  *sqladmin.Events
	Logger  *slog.Logger
	Journal *journal.Journal
	Change  journal.ChangeFunc
	// Disabled waits until events may run and the journal is current. It returns a function that
	// reports whether the log says that an event is disabled.
	Disabled func(ctx context.Context) (func(schema, name string) bool, error)
	// Allowed returns engine.run_events and a channel that is closed when the settings change.
	Allowed func() (bool, <-chan struct{})
	// OffAsOnSource reports whether the event scheduler must stay off, because it was off on the
	// server that the cluster was imported from. The ENABLE or DISABLE status of each event is
	// restored anyway.
	OffAsOnSource func() bool
	// Held returns the reason if Allowed is false for another cause than the setting. It can be nil.
	Held func() error

	term    *term            // nil unless the server accepts writes; the control loop orders Begin, Start and End
	started notify.Broadcast // is sent when the event scheduler has been started

	mu          sync.Mutex
	end         context.CancelFunc // cancels the background goroutine; nil if none is running
	ended       chan struct{}
	problem     error            // why some events are off, or nil
	pausedUntil time.Time        // see Postpone
	paused      notify.Broadcast // is sent when Postpone has stopped the event scheduler, or ends a pause
}

// Start begins to enable the scheduled events, after Begin. It retries failures until Stop is
// called, or until the channel is closed because the server has exited.
func (e *Scheduler) Start(exited <-chan struct{}) {
	e.Stop()
	if e.term == nil { // the server has stayed writable since End
		e.Begin(exited)
	}
	t := e.term
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	e.mu.Lock()
	e.end, e.ended = cancel, ended
	e.mu.Unlock()
	go func() {
		select {
		case <-exited:
			cancel()
		case <-ctx.Done():
		}
	}()
	go func() {
		defer close(ended)
		var logging sync.WaitGroup
		logging.Go(func() { (&endLogger{Scheduler: e}).keepLogging(ctx) })
		e.keepEnabling(ctx, t)
		cancel()
		logging.Wait()
	}()
}

// keepEnabling starts or stops the event scheduler according to the setting engine.run_events,
// until ctx ends.
func (e *Scheduler) keepEnabling(ctx context.Context, t *term) {
	backoff := retry.Backoff{Min: time.Second, Max: maxEventRetryDelay}
	for enabled := false; ctx.Err() == nil; {
		allowed, changed := e.Allowed()
		paused := e.paused.Wait()
		left := e.pauseLeft()
		var err error
		if !allowed {
			err = e.pauseEvents(ctx, t)
		} else if !enabled && left <= 0 {
			err = e.enableEvents(ctx, t)
		}
		if ctx.Err() != nil {
			return
		}
		if was := e.report(err); err != nil && (was == nil || err.Error() != was.Error()) {
			e.Logger.Warn("events not enabled", telemetry.KeyError, err)
		}
		var again <-chan time.Time
		enabled = allowed && err == nil && left <= 0
		if left > 0 {
			again = time.After(left)
		} else if !enabled {
			again = time.After(backoff.Next())
		}
		select {
		case <-ctx.Done():
		case <-changed:
		case <-again:
		case <-paused:
			enabled = false
		}
	}
}

var errEventsPaused = hint.Add(errors.New(config.RunEventsKey+" is false, as it is after a restore, or an import from a server whose scheduler was off"),
	"to run them: phxsql config set "+config.RunEventsKey+" true")

// pauseEvents stops the event scheduler. It returns errEventsPaused if any events exist.
func (e *Scheduler) pauseEvents(ctx context.Context, t *term) error {
	events, err := e.stopScheduler(ctx, t)
	if err != nil || len(events) == 0 {
		return err
	}
	if e.OffAsOnSource() {
		takeover, err := e.takeover(ctx, t)
		if err == nil {
			err = e.Events.RestoreStatus(ctx, takeover)
		}
		if err != nil {
			return err
		}
	}
	if e.Held != nil {
		return cmp.Or(e.Held(), errEventsPaused)
	}
	return errEventsPaused
}

func (e *Scheduler) enableEvents(ctx context.Context, t *term) error {
	takeover, err := e.takeover(ctx, t)
	if err != nil {
		return err
	}
	if err := e.record(ctx, t, nil); err != nil {
		return err
	}
	t.running = true
	defer e.started.Send()
	return e.Events.Enable(ctx, takeover)
}

// Stop cancels the goroutine that Start started, and waits for it.
func (e *Scheduler) Stop() {
	e.mu.Lock()
	end, ended := e.end, e.ended
	e.end, e.problem = nil, nil
	e.pausedUntil = time.Time{}
	e.mu.Unlock()
	if end != nil {
		end()
		<-ended
	}
}

// report records the result of the latest attempt to enable the scheduled events, and returns the
// previous attempt's result.
func (e *Scheduler) report(err error) (was error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	was, e.problem = e.problem, err
	return was
}

// AddStatus says in the master's status if scheduled events are not running. That is a notice if
// engine.run_events pauses them, and a problem otherwise.
func (e *Scheduler) AddStatus(m *api.MemberStatus) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.problem == nil {
		return
	}
	off := api.Problem{
		Name: problem.EventsOff, Reason: "scheduled events are not running on this master: " + e.problem.Error(),
		Hint: hint.Of(e.problem),
	}
	if errors.Is(e.problem, errEventsPaused) {
		m.Notices = append(m.Notices, off)
	} else {
		m.Problems = append(m.Problems, off)
	}
}
