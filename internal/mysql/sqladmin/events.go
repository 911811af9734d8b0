package sqladmin

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/catalog"
	"github.com/phxsql/phxsql/internal/mysql/reconnect"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// Scheduled events run only on the master. Two mechanisms ensure this:
//
// First, the event scheduler is off whenever the server starts. Events.Enable turns it on, and
// Events.Disable turns it off. Setting event_scheduler changes no scheduled event, and writes
// nothing to the binary log.
//
// Second, a replica stores every replicated event with the status REPLICA_SIDE_DISABLED. After a
// promotion, Enable restores the original status with an ALTER EVENT that is written to the binary
// log. On each replica that applies this statement, including the old master when it rejoins, the
// event becomes REPLICA_SIDE_DISABLED. No event is ever changed without logging the change.
//
// A replica cannot distinguish disabled from enabled events, because both arrive as
// REPLICA_SIDE_DISABLED. The caller of Enable must therefore say which scheduled events were
// disabled on the source, and how far the source may have run the others; see Horizon.

// The statuses of a scheduled event on a server that is not a replica.
const (
	StatusEnabled  = "ENABLED"
	StatusDisabled = "DISABLED"
)

// ErrReadOnly is returned for an attempt to write on a server that is not the master.
var ErrReadOnly = errors.New("mysqld is read-only")

// Event is a scheduled event. It includes the sql_mode, time zone and character sets that are
// stored with the event, because ALTER EVENT overwrites them with those of the current session.
type Event struct {
	Schema, Name string
	Status       string // ENABLED, DISABLED, or a replica-side status
	TimeZone     string
	// SQLMode and the collation IDs are numbers, encoded as in the binary log.
	SQLMode               uint64
	ClientID, CollationID uint16
	Timing

	definer, sqlMode         string
	client, collation, dbCol string
	times                    timingRow
}

// replicated reports whether the scheduled event has the status REPLICA_SIDE_DISABLED, which a
// replica gives to the events that it receives from its source. After a promotion, the new master
// must restore the status that the event had on the source.
func (e Event) replicated() bool {
	return e.Status == "REPLICA_SIDE_DISABLED" || e.Status == "SLAVESIDE_DISABLED"
}

// staysInactive reports whether the failure to disable or drop the event is harmless: its database is
// read-only, and its status keeps it from running.
func (e Event) staysInactive(err error) bool {
	return e.replicated() && wire.HasCode(err, wire.CodeSchemaReadOnly)
}

// Events manages the scheduled events of a server.
type Events struct{ *Client }

// Takeover is what a server must know to take over the scheduled events of earlier servers.
type Takeover struct {
	Horizon
	// Disabled reports whether the log says that an event is disabled.
	Disabled func(schema, name string) bool
	// OnEnded, if not nil, is called for each one-time event that only the horizon keeps from running.
	OnEnded func(Event)
}

// Enable lets scheduled events run on this server, which must be the writable master. It enables
// each event with the status REPLICA_SIDE_DISABLED, unless the event is disabled or has ended. The
// statements are written to the binary log and wait for an acknowledgement, so the agent must
// already be connected as the semi-sync replica. Enable can be called repeatedly.
//
// If an event cannot be altered, the error names it, and the other events still run. If the
// configuration disables the scheduler, the scheduler stays off.
func (e *Events) Enable(ctx context.Context, t Takeover) error {
	return e.restoreStatus(ctx, t, e.cfg.EventScheduler)
}

// RestoreStatus is like Enable, but does not start the scheduler.
func (e *Events) RestoreStatus(ctx context.Context, t Takeover) error {
	return e.restoreStatus(ctx, t, false)
}

func (e *Events) restoreStatus(ctx context.Context, t Takeover, start bool) error {
	readOnly, err := e.AnyReadOnly(ctx)
	if err != nil {
		return err
	}
	if readOnly {
		return fmt.Errorf("enable events: %w", ErrReadOnly)
	}
	if !start {
		_, err := e.settle(ctx, t, func(Event) bool { return true })
		return err
	}
	// When the scheduler starts, it discards each one-time event that this server has run before,
	// even under another schedule. Such an event is therefore enabled after the start.
	var rearmed bool
	isRearmed := func(e Event) bool { return e.Once && e.HasRun && t.decide(e) == enableEvent }
	changed, err := e.settle(ctx, t, func(e Event) bool {
		rearmed = rearmed || isRearmed(e)
		return !isRearmed(e)
	})
	for changed { // further events may have ended meanwhile; see Horizon.Ended
		var failed error
		changed, failed = e.settle(ctx, t, func(e Event) bool { return e.Status == StatusEnabled })
		changed, err = changed && failed == nil, errors.Join(err, failed)
	}
	if failed := e.Exec(ctx, "start the event scheduler", "SET GLOBAL event_scheduler = ON"); failed != nil || !rearmed {
		return errors.Join(err, failed)
	}
	failed := e.awaitScheduler(ctx)
	if failed == nil {
		_, failed = e.settle(ctx, t, isRearmed)
	}
	return errors.Join(err, failed)
}

// settle executes the decision about each selected event, and reports whether any needed a
// statement.
func (e *Events) settle(ctx context.Context, t Takeover, selected func(Event) bool) (changed bool, err error) {
	conn, end, err := e.Session(ctx)
	if err != nil {
		return false, fmt.Errorf("enable events: %w", err)
	}
	defer end()
	events, err := t.list(ctx, conn)
	if err != nil {
		return false, err
	}
	events = slices.DeleteFunc(events, func(e Event) bool { return t.decide(e) == keepEvent || !selected(e) })
	return len(events) > 0, t.apply(ctx, conn, events)
}

// awaitScheduler waits until a scheduler that has just been started has examined its events.
func (e *Events) awaitScheduler(ctx context.Context) error {
	const query = `SELECT COUNT(*) > 0 FROM performance_schema.threads WHERE name = 'thread/sql/event_scheduler'
		AND processlist_state IN ('Waiting on empty queue', 'Waiting for next activation')`
	_, err := retry.Within(ctx, QueryTimeout, 10*time.Millisecond, func() (waits bool, err error) {
		err = e.QueryRow(ctx, "find the event scheduler", query, &waits)
		return waits, err
	})
	return err
}

func (t Takeover) decide(e Event) eventAction { return t.action(e, t.Disabled(e.Schema, e.Name)) }

// list returns the events to decide about, once it is safe to run them. It leaves the enabled
// events to a scheduler that is already running.
func (t Takeover) list(ctx context.Context, conn *sql.Conn) ([]Event, error) {
	var running, recurring bool
	const query = `SELECT @@GLOBAL.event_scheduler = 'ON',
		EXISTS (SELECT 1 FROM information_schema.events WHERE event_type = 'RECURRING' AND status <> 'DISABLED')`
	if err := conn.QueryRowContext(ctx, query).Scan(&running, &recurring); err != nil {
		return nil, fmt.Errorf("list events: %w", err)
	}
	if recurring {
		if err := t.await(ctx, conn); err != nil {
			return nil, err
		}
	}
	events, err := ListEvents(ctx, conn)
	return slices.DeleteFunc(events, func(e Event) bool { return running && e.Status == StatusEnabled }), err
}

// apply executes the decision about each event, and continues after a failure. The caller must
// discard the session afterward.
func (t Takeover) apply(ctx context.Context, conn *sql.Conn, events []Event) error {
	var altered []Event
	var failed []error
	for _, e := range events {
		action := t.decide(e)
		if action == dropEvent { // IF EXISTS, because a former master drops it unlogged when it restarts
			_, err := conn.ExecContext(ctx, "DROP EVENT IF EXISTS "+sqltext.Name(e.Schema)+"."+sqltext.Name(e.Name))
			if err != nil && !e.staysInactive(err) {
				failed = append(failed, fmt.Errorf("drop event %s.%s: %w", e.Schema, e.Name, err))
			}
		} else if action != keepEvent {
			altered = append(altered, e)
		}
		if t.OnEnded != nil && e.Once && e.Status != StatusDisabled && action == disableEvent && !t.Disabled(e.Schema, e.Name) {
			t.OnEnded(e)
		}
	}
	err := AlterEvents(ctx, conn, altered, func(e Event) bool { return t.decide(e) == enableEvent })
	return errors.Join(append(failed, err)...)
}

// Disable prevents further events from starting. A running event continues until super_read_only or
// KILL stops it.
func (e *Events) Disable(ctx context.Context) error {
	return e.Exec(ctx, "stop the event scheduler", "SET GLOBAL event_scheduler = OFF")
}

// Count returns the number of scheduled events, whatever their status.
func (e *Events) Count(ctx context.Context) (n int, err error) {
	err = e.QueryRow(ctx, "count events", "SELECT COUNT(*) FROM information_schema.events", &n)
	return n, err
}

// TakeOverEvents gives the replicated events of a former replica their status, and leaves its
// scheduler as it is. The callback returns true for the events that are disabled or have ended on
// the source. No event runs until the server's clock has passed the given horizon.
func TakeOverEvents(ctx context.Context, db *sql.DB, through time.Time, disabled func(schema, name string) bool) error {
	conn, err := db.Conn(ctx)
	if err != nil {
		return fmt.Errorf("enable events: %w", err)
	}
	defer reconnect.Discard(conn)
	events, err := Takeover{Horizon: Horizon{Through: through}}.list(ctx, conn)
	if err != nil {
		return err
	}
	return Takeover{Disabled: disabled}.apply(ctx, conn, slices.DeleteFunc(events, func(e Event) bool { return !e.replicated() }))
}

// EnableEvents enables the copies of events that keep running on another server, if the callback
// selects them and they have a due time left. It uses the given connection pool.
func EnableEvents(ctx context.Context, db *sql.DB, selected func(schema, name string) bool) error {
	conn, err := db.Conn(ctx)
	if err != nil {
		return fmt.Errorf("enable events: %w", err)
	}
	defer reconnect.Discard(conn)
	all, err := ListEvents(ctx, conn)
	if err != nil {
		return err
	}
	all = slices.DeleteFunc(all, func(e Event) bool { return e.Status == StatusEnabled || e.IsOver() || !selected(e.Schema, e.Name) })
	return AlterEvents(ctx, conn, all, func(Event) bool { return true })
}

// ListEvents returns the scheduled events of a mysqld that belongs to a cluster.
func ListEvents(ctx context.Context, conn *sql.Conn) ([]Event, error) {
	ctx, cancel := context.WithTimeout(ctx, QueryTimeout)
	defer cancel()
	const query = `SELECT event_schema, event_name, status, definer, sql_mode, CAST(sql_mode AS UNSIGNED), time_zone,
		character_set_client, collation_connection, database_collation, client.id, connection.id, ` + timingColumns + `
		FROM information_schema.events
		JOIN information_schema.collations client ON client.character_set_name = character_set_client AND client.is_default = 'Yes'
		JOIN information_schema.collations connection ON connection.collation_name = collation_connection ORDER BY 1, 2`
	events, err := table.Collect(ctx, conn, query, nil, func(e *Event) []any {
		return append([]any{&e.Schema, &e.Name, &e.Status, &e.definer, &e.sqlMode, &e.SQLMode, &e.TimeZone,
			&e.client, &e.collation, &e.dbCol, &e.ClientID, &e.CollationID}, e.times.fields()...)
	})
	if err != nil {
		return nil, fmt.Errorf("list events: %w", err)
	}
	for i := range events {
		events[i].Timing = events[i].times.timing()
	}
	return events, nil
}

// AlterEvents enables or disables each event, and continues if an event cannot be altered. It
// leaves the session with the sql_mode, time zone and character sets of the last event, so the
// caller must discard the session afterward.
func AlterEvents(ctx context.Context, conn *sql.Conn, events []Event, enable func(Event) bool) error {
	texts, failed := make([]string, len(events)), make([]error, len(events))
	for i, e := range events { // build all statements while the session still uses utf8mb4
		texts[i], failed[i] = e.Statement(ctx, conn, enable(e))
	}
	for i, e := range events {
		if failed[i] == nil {
			failed[i] = e.alter(ctx, conn, texts[i])
		}
		if !enable(e) && e.staysInactive(failed[i]) {
			failed[i] = nil
		}
		if failed[i] != nil {
			failed[i] = fmt.Errorf("alter event %s.%s: %w", e.Schema, e.Name, failed[i])
		}
	}
	return errors.Join(failed...)
}

// Statement returns an ALTER EVENT that enables or disables the event and changes nothing else. The
// text is encoded in the event's character_set_client.
func (e Event) Statement(ctx context.Context, conn *sql.Conn, enable bool) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, QueryTimeout)
	defer cancel()
	return catalog.Convert(ctx, conn, e.statement(enable), e.client)
}

// statement returns an ALTER EVENT that enables or disables the event and changes nothing else.
func (e Event) statement(enable bool) string {
	user, host := e.definer, ""
	if i := strings.LastIndexByte(e.definer, '@'); i >= 0 {
		user, host = e.definer[:i], e.definer[i+1:]
	}
	status := " DISABLE"
	if enable {
		status = " ENABLE"
	}
	return "ALTER DEFINER = " + sqltext.Name(user) + "@" + sqltext.Name(host) + " EVENT " + sqltext.Name(e.Schema) + "." + sqltext.Name(e.Name) + status
}

// alter executes the statement with the event's own session settings. Otherwise the event would
// inherit the SQL mode, time zone and character sets of the session.
func (e Event) alter(ctx context.Context, conn *sql.Conn, text string) error {
	_, err := conn.ExecContext(ctx, `SET SESSION sql_mode = ?, time_zone = ?, character_set_client = ?,
		collation_connection = ?, collation_database = ?`, e.sqlMode, e.TimeZone, e.client, e.collation, e.dbCol)
	if err != nil {
		return err
	}
	if _, err = conn.ExecContext(ctx, text); catalog.IsExpired(err) {
		return nil
	}
	return err
}
