package agent

import (
	"context"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

// longestPause is that before an event is tried again.
const longestPause = 15 * time.Second

// scheduledEvents has the server's scheduled events run while it is the master. That is done
// beside everything else: no event, whatever its name or schema, keeps a member from
// being the master.
type scheduledEvents struct {
	// disabled tells which events are to stay off; it is set before the server first starts.
	disabled func(ctx context.Context) (func(schema, name string) bool, error)

	mu      sync.Mutex
	end     context.CancelFunc // of what runs; nil if nothing does
	ended   chan struct{}
	problem string // why some events are off; empty: none is
}

// EnableEvents begins to enable what came by replication, and returns at once. What fails
// is tried again until DisableEvents or MakeReadOnly, or the end of the server.
func (d *localServer) EnableEvents(context.Context) error {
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
	return nil
}

func (d *localServer) keepEnabling(ctx context.Context) {
	backoff := retry.Backoff{Min: time.Second, Max: longestPause}
	for ctx.Err() == nil {
		err := d.enableEvents(ctx)
		if ctx.Err() != nil {
			return
		}
		if was := d.events.report(err); err != nil && err.Error() != was {
			d.log.Warn("events not enabled", telemetry.KeyError, err)
		}
		if err == nil {
			return
		}
		_ = retry.Sleep(ctx, backoff.Next())
	}
}

func (d *localServer) enableEvents(ctx context.Context) error {
	disabled, err := d.events.disabled(ctx)
	if err != nil {
		return err
	}
	return d.Server.Events.Enable(ctx, disabled)
}

// DisableEvents keeps further events from starting.
func (d *localServer) DisableEvents(ctx context.Context) error {
	d.events.stop()
	return d.Server.Events.Disable(ctx)
}

// stop ends what EnableEvents has begun.
func (e *scheduledEvents) stop() {
	e.mu.Lock()
	end, ended := e.end, e.ended
	e.end, e.problem = nil, ""
	e.mu.Unlock()
	if end != nil {
		end()
		<-ended
	}
}

// report notes how the last try ended, and returns what the one before said.
func (e *scheduledEvents) report(err error) (was string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	was, e.problem = e.problem, ""
	if err != nil {
		e.problem = err.Error()
	}
	return was
}

// problems says which events of the master do not run.
func (e *scheduledEvents) problems() []api.Problem {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.problem == "" {
		return nil
	}
	return []api.Problem{{
		Name: "events_off", Reason: "scheduled events of this master do not run: " + e.problem,
		Hint: "everything else does, and it is tried again by itself; an event in a read-only schema can be enabled when the schema is writable",
	}}
}

// disabledEvents reads in the log which scheduled events are disabled.
func (a *Agent) disabledEvents(ctx context.Context) (func(schema, name string) bool, error) {
	if err := a.journal.Wait(ctx, a.group.Chosen()); err != nil {
		return nil, err
	}
	return a.journal.Disabled().Has, nil
}
