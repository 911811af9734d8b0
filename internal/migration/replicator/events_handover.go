package replicator

import (
	"context"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

// settleTimeout is how long the commands that end an import wait for the master to disable the
// imported scheduled events; see holdEvents.
const settleTimeout = 10 * time.Second

// handOverEvents decides whether the imported scheduled events run in the cluster after the
// cut-over. The parameter stopped is true if the source no longer accepts writes, and thus cannot
// run the same events too.
func (m *mirror) handOverEvents(ctx context.Context, stopped bool) handover {
	now, _ := m.o.Journal.Settings()
	es := eventsKey.Get(now)
	enabled, exist, err := m.importedEvents(ctx, es)
	if err != nil {
		enabled, exist = []string{"all imported events (" + err.Error() + ")"}, true
	}
	const enable = "ALTER EVENT ... ENABLE in the cluster"
	var n api.Problem
	h := handover{apply: holdEvents}
	switch {
	case !exist:
		h.apply = releaseEvents("")
	case !es.SchedulerOff && stopped:
		h.apply = releaseEvents("true")
	case !es.SchedulerOff:
		n = notice(problem.EventsDisabled, "the source still accepts writes and runs its events, so they are disabled in the cluster", enabled,
			"stop them on the source, then run "+enable)
	case len(es.Own) > 0: // the cluster's own events need the scheduler, so it cannot stay off
		n = notice(problem.SchedulerOff, "the source's event scheduler was off, so its events are disabled in the cluster", enabled, "to run them: "+enable)
	default:
		h.apply = releaseEvents("false")
		if len(enabled) == 0 {
			enabled = []string{"none"}
		}
		n = notice(problem.SchedulerOff, "the source's event scheduler was off, so the cluster's is off too; enabled events", enabled,
			"to start it: "+startScheduler)
	}
	if n.Name != "" && len(enabled) > 0 {
		h.notices = append(h.notices, n)
	}
	return h
}

// importedEvents returns the names of the imported scheduled events that are enabled, and reports
// whether any imported events exist.
func (m *mirror) importedEvents(ctx context.Context, es eventState) (enabled []string, exist bool, err error) {
	own, end, err := m.o.Server.Session(ctx)
	if err != nil {
		return nil, false, err
	}
	defer end()
	events, err := sqladmin.ListEvents(ctx, own)
	events = slices.DeleteFunc(events, es.owns)
	for _, e := range events {
		if m.enabled(e) {
			enabled = append(enabled, e.Schema+"."+e.Name)
		}
	}
	return enabled, len(events) > 0, err
}

// releaseEvents returns a settings change that ends the import's control of scheduled events. Each
// event stays enabled or disabled as it is. The argument is the new value of engine.run_events,
// which controls the event scheduler; "" leaves it unchanged. The value "true" takes effect only if
// an import or a restore has stopped the scheduler. A scheduler that the user has stopped stays
// off.
func releaseEvents(run string) func(*journal.Settings, *entry.Change) error {
	return func(now *journal.Settings, c *entry.Change) error {
		eventsKey.Unset(c, now)
		was := now.Values[config.RunEventsKey]
		if (run == "false" && was.Value != run) || (run == "true" && was.Value == "false" && (was.By == systemAuthor || was.By == "restore")) {
			c.Assign(config.RunEventsKey, run)
		}
		return nil
	}
}

// holdEvents keeps the imported scheduled events from running when an import ends. It turns the
// event scheduler off, in the same settings change that ends the import. It cannot rely on the
// individual events being disabled: unlike a settings change, ALTER EVENT is not possible in every state of
// the cluster. Later, the master disables the events and restores the scheduler's previous setting;
// see settleEvents.
func holdEvents(now *journal.Settings, c *entry.Change) error {
	es := eventsKey.Get(now)
	if es.Held, es.RunEvents = true, now.Values[config.RunEventsKey].Value; es.RunEvents != "false" {
		c.Assign(config.RunEventsKey, "false")
	}
	return eventsKey.Set(c, es)
}

// settleEvents completes the work of holdEvents, which turned the event scheduler off when an
// import ended. On the master, it disables the imported scheduled events and then restores the
// scheduler's previous setting. On every member, it returns true while this work is pending. It is
// called only while no import is active.
func (m *mirror) settleEvents(ctx context.Context) (pending bool) {
	m.setFindings(nil, nil)
	now, _ := m.o.Journal.Settings()
	es := eventsKey.Get(now)
	if !es.Held || m.o.Peers.Master() != m.o.Self {
		return es.Held
	}
	err := m.disableImported(ctx, es)
	if err == nil {
		_, err = m.o.Change(ctx, restoreScheduler)
	}
	if err != nil && ctx.Err() == nil {
		m.o.Logger.Warn("imported events not disabled, the event scheduler stays off", telemetry.KeyError, err, telemetry.KeyHint, "retried automatically")
		_ = retry.Sleep(ctx, settleTimeout/2)
	}
	return err != nil
}

func (m *mirror) disableImported(ctx context.Context, es eventState) error {
	own, end, err := m.o.Server.Session(ctx)
	if err != nil {
		return err
	}
	defer end()
	events, err := sqladmin.ListEvents(ctx, own)
	if err != nil {
		return err
	}
	events = slices.DeleteFunc(events, func(e sqladmin.Event) bool { return es.owns(e) || (!m.enabled(e) && e.Status != "ENABLED") })
	return sqladmin.AlterEvents(ctx, own, events, func(sqladmin.Event) bool { return false })
}

func restoreScheduler(now *journal.Settings) (entry.Change, error) {
	es := eventsKey.Get(now)
	if !es.Held {
		return entry.Change{}, nil
	}
	c := entry.Change{By: systemAuthor, Unset: []string{string(eventsKey)}}
	switch {
	case now.Values[config.RunEventsKey].Instance != eventsKey.ChangedAt(now): // the current value of engine.run_events was not set by holdEvents
	case es.RunEvents == "":
		c.Unset = append(c.Unset, config.RunEventsKey)
	default:
		c.Assign(config.RunEventsKey, es.RunEvents)
	}
	return c, nil
}

// awaitEvents waits until the master has disabled the imported scheduled events after the end of an
// import; see settleEvents. If 'phxsql import abort' or 'phxsql import finish' returned without
// waiting, the user could create a new event, and the master would mistake it for an imported one.
func (m *mirror) awaitEvents(ctx context.Context) {
	_ = await(ctx, settleTimeout, func() bool { // after a timeout, the master keeps retrying
		now, _ := m.o.Journal.Settings()
		return !eventsKey.Get(now).Held
	})
}
