package agent

import (
	"context"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

// EnableEvents starts enabling the replicated scheduled events in the background. Failures are
// retried until DisableEvents or MakeReadOnly is called, or the server exits.
//
// EnableEvents also deletes the relay logs. The deletion is unrelated to scheduled events. It
// happens here because every other step of a promotion keeps clients waiting.
func (d *localServer) EnableEvents(ctx context.Context) error {
	d.events.Start(d.Exited())
	return d.Replica.Reset(ctx)
}

// DisableEvents prevents further scheduled events from starting.
func (d *localServer) DisableEvents(ctx context.Context) error {
	d.events.End(ctx)
	return d.Events.Disable(ctx)
}

// eventsAllowed returns a function that reads the setting engine.run_events, for use as
// eventscheduler.Scheduler.Allowed. The returned function reads the setting directly from the journal,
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

// disabledEvents determines from the log which scheduled events are disabled. It first waits for the end of the
// recovery phase, in which no event may run.
func (a *Agent) disabledEvents(ctx context.Context) (func(schema, name string) bool, error) {
	a.proxy.AwaitRecovery(ctx.Done())
	if err := a.journal.Wait(ctx, a.group.Chosen()); err != nil {
		return nil, err
	}
	return a.journal.Disabled().Has, nil
}
