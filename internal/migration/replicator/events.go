package replicator

import (
	"context"
	"database/sql"
	"fmt"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/admin/remedy"
	"github.com/phxsql/phxsql/internal/migration/importer"
	"github.com/phxsql/phxsql/internal/mysql/catalog"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

// enabled reports whether a scheduled event is to run once the import has ended and the cluster has
// a master.
func (m *mirror) enabled(e sqladmin.Event) bool {
	return e.Status != "DISABLED" && !m.o.Journal.Disabled().Has(e.Schema, e.Name)
}

// eventsAtStart returns an eventState whose field Own lists the enabled scheduled events that the
// cluster had before the import. If there was no initial copy, the list is empty, because all data
// in the cluster is then considered to come from the source.
func (m *mirror) eventsAtStart(ctx context.Context) (es eventState, err error) {
	own, end, err := m.o.Server.Session(ctx)
	if err != nil {
		return es, err
	}
	defer end()
	imported, err := importer.ReadImported(ctx, own)
	if err != nil {
		return es, err
	}
	events, err := sqladmin.ListEvents(ctx, own)
	for _, e := range events {
		if imported.ID != "" && m.enabled(e) && !imported.Events[nameOf(e)] {
			es.Own = append(es.Own, nameOf(e))
		}
	}
	return es, err
}

// readScheduler determines whether the source's event scheduler is off, and stores the result in
// eventState.SchedulerOff. A source that is a PhxSQL cluster turns its scheduler off temporarily:
// while the cluster is read-only, and for a short time before and after. readScheduler does not
// record such a temporary stop.
func (m *mirror) readScheduler(ctx context.Context, s *mirrorSessions) (eventState, error) {
	var off, readOnly bool
	if err := s.source.QueryRowContext(ctx, "SELECT @@GLOBAL.event_scheduler <> 'ON', @@GLOBAL.super_read_only").Scan(&off, &readOnly); err != nil {
		return eventState{}, fmt.Errorf("read the source's event_scheduler: %w", err)
	}
	now, _ := m.o.Journal.Settings()
	transient := s.cluster && (readOnly || (off && m.sawScheduler))
	m.sawScheduler = !off || readOnly
	st, _ := ReadState(now)
	if transient || (off && st.LocksRequested) || eventsKey.Get(now).SchedulerOff == off {
		return eventsKey.Get(now), nil
	}
	now, err := m.o.Change(ctx, func(now *journal.Settings) (entry.Change, error) {
		if _, ok := ReadState(now); !ok {
			return entry.Change{}, nil
		}
		es := eventsKey.Get(now)
		es.SchedulerOff = off
		return eventsKey.Change(systemAuthor, es)
	})
	if err != nil {
		return eventState{}, err
	}
	return eventsKey.Get(now), nil
}

func sourceEvents(ctx context.Context, source *sql.Conn) (map[eventName]string, error) {
	events, err := catalog.Events(ctx, source, catalog.Scope{})
	if err != nil {
		return nil, fmt.Errorf("examine the source: %w", err)
	}
	statuses := map[eventName]string{}
	for _, e := range events {
		statuses[nameOf(sqladmin.Event{Schema: e.Schema, Name: e.Name})] = e.Status
	}
	return statuses, nil
}

// reconcileEvents enables or disables each imported scheduled event to match the source. It leaves
// alone an event that is missing on the source, because a DROP EVENT or a rename may still be on
// its way to the cluster. Only during the cut-over (final is true) does it disable a missing event.
func (m *mirror) reconcileEvents(ctx context.Context, s *mirrorSessions, final bool) (notices []api.Problem, err error) {
	es, err := m.readScheduler(ctx, s)
	if err != nil {
		return nil, err
	}
	statuses, err := sourceEvents(ctx, s.source)
	if err != nil {
		return nil, err
	}
	events, err := sqladmin.ListEvents(ctx, s.local)
	if err != nil {
		return nil, err
	}
	var idle, refused []string
	for _, e := range events {
		status, found := statuses[nameOf(e)]
		enable := status == "ENABLED"
		// A source that is a PhxSQL cluster can report an event as neither ENABLED nor DISABLED.
		// Leave such an event alone, so that the replicated statements determine its status. Also
		// leave alone the events that the cluster had before the import.
		if undecided := found && s.cluster && !enable && status != "DISABLED"; undecided || es.owns(e) || (!found && !final) {
			continue
		}
		if enable && es.SchedulerOff {
			idle = append(idle, e.Schema+"."+e.Name)
		}
		if enable == m.enabled(e) {
			continue
		}
		if err := m.alterEvent(ctx, s.local, e, enable); wire.IsServerError(err) {
			refused = append(refused, err.Error())
		} else if err != nil {
			return nil, err
		}
	}
	if len(refused) > 0 {
		notices = append(notices, notice(problem.EventsDiffer, "events whose status in the cluster differs from the source's", refused,
			remedy.Of(problem.EventsDiffer, remedy.English)))
	}
	if len(idle) > 0 {
		notices = append(notices, notice(problem.SchedulerOff, "the source's event scheduler is off, so these events will not run in the cluster either", idle,
			"after the cut-over: "+startScheduler))
	}
	return notices, nil
}

// eventStatement returns an ALTER EVENT with the session settings that the event must keep.
func eventStatement(e sqladmin.Event, text string) Statement {
	return Statement{Schema: e.Schema, Text: text, SQLMode: e.SQLMode, TimeZone: e.TimeZone, Client: e.ClientID, Collation: e.CollationID}
}

const startScheduler = "phxsql config set " + config.RunEventsKey + " true"

// alterEvent enables or disables a scheduled event. It does not retry a statement that the server
// has already rejected, because each rejection interrupts the replication applier on every member.
func (m *mirror) alterEvent(ctx context.Context, own *sql.Conn, e sqladmin.Event, enable bool) error {
	text, err := e.Statement(ctx, own, enable)
	if err == nil {
		err = m.refused[text]
	}
	if err == nil {
		err = m.executeMirrored(ctx, eventStatement(e, text))
	}
	if wire.IsServerError(err) {
		m.refused[text] = err
	}
	if err != nil {
		return fmt.Errorf("alter event %s.%s: %w", e.Schema, e.Name, err)
	}
	return nil
}
