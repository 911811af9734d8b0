package sqladmin

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/catalog"
	"github.com/phxsql/phxsql/internal/mysql/reconnect"
	"github.com/phxsql/phxsql/internal/mysql/sqltext"
	"github.com/phxsql/phxsql/internal/mysql/table"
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
// disabled on the source.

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

	definer, sqlMode         string
	client, collation, dbCol string
}

// replicated reports whether the scheduled event has the status REPLICA_SIDE_DISABLED, which a
// replica gives to the events that it receives from its source. After a promotion, the new master
// must restore the status that the event had on the source.
func (e Event) replicated() bool {
	return e.Status == "REPLICA_SIDE_DISABLED" || e.Status == "SLAVESIDE_DISABLED"
}

// Events manages the scheduled events of a server.
type Events struct{ *Client }

// Enable lets scheduled events run on this server, which must be the writable master. Enable runs
// ALTER EVENT for each scheduled event with the status REPLICA_SIDE_DISABLED. These statements are
// written to the binary log and wait for an acknowledgement, so the agent must already be connected
// as the semi-sync replica. The callback returns true for the events that must stay disabled.
// Enable can be called repeatedly.
//
// An event whose scheduled time has passed is left unchanged. If an event cannot be altered, the
// error names it, and the other events still run. If the configuration disables the scheduler, the
// scheduler stays off.
func (e *Events) Enable(ctx context.Context, disabled func(schema, name string) bool) error {
	return e.restoreStatus(ctx, disabled, e.cfg.EventScheduler)
}

// RestoreStatus gives each scheduled event with the status REPLICA_SIDE_DISABLED the status that it
// had on the source. Unlike Enable, it does not start the scheduler.
func (e *Events) RestoreStatus(ctx context.Context, disabled func(schema, name string) bool) error {
	return e.restoreStatus(ctx, disabled, false)
}

func (e *Events) restoreStatus(ctx context.Context, disabled func(schema, name string) bool, start bool) error {
	readOnly, err := e.AnyReadOnly(ctx)
	if err != nil {
		return err
	}
	if readOnly {
		return fmt.Errorf("enable events: %w", ErrReadOnly)
	}
	conn, end, err := e.Session(ctx)
	if err != nil {
		return fmt.Errorf("enable events: %w", err)
	}
	defer end()
	events, err := ListEvents(ctx, conn)
	if err != nil {
		return err
	}
	// Select the events that need an ALTER EVENT. These are the events with the status
	// REPLICA_SIDE_DISABLED, and the DISABLED events that the callback does not know to be
	// disabled, which can exist after an upgrade. The latter stay disabled: their ALTER EVENT ...
	// DISABLE only records the status in the replicated log.
	events = slices.DeleteFunc(events, func(e Event) bool { return !e.replicated() && (e.Status != "DISABLED" || disabled(e.Schema, e.Name)) })
	err = AlterEvents(ctx, conn, events, func(e Event) bool { return e.replicated() && !disabled(e.Schema, e.Name) })
	if !start {
		return err
	}
	return errors.Join(err, e.Exec(ctx, "start the event scheduler", "SET GLOBAL event_scheduler = ON"))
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

// EnableEvents enables the scheduled events for which the callback returns true. It uses the given
// connection pool instead of the agent's.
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
	all = slices.DeleteFunc(all, func(e Event) bool { return e.Status == "ENABLED" || !selected(e.Schema, e.Name) })
	return AlterEvents(ctx, conn, all, func(Event) bool { return true })
}

// ListEvents returns the scheduled events of a mysqld that belongs to a cluster.
func ListEvents(ctx context.Context, conn *sql.Conn) ([]Event, error) {
	ctx, cancel := context.WithTimeout(ctx, QueryTimeout)
	defer cancel()
	const query = `SELECT event_schema, event_name, status, definer, sql_mode, CAST(sql_mode AS UNSIGNED), time_zone,
		character_set_client, collation_connection, database_collation, client.id, connection.id
		FROM information_schema.events
		JOIN information_schema.collations client ON client.character_set_name = character_set_client AND client.is_default = 'Yes'
		JOIN information_schema.collations connection ON connection.collation_name = collation_connection ORDER BY 1, 2`
	events, err := table.Collect(ctx, conn, query, nil, func(e *Event) []any {
		return []any{&e.Schema, &e.Name, &e.Status, &e.definer, &e.sqlMode, &e.SQLMode, &e.TimeZone,
			&e.client, &e.collation, &e.dbCol, &e.ClientID, &e.CollationID}
	})
	if err != nil {
		return nil, fmt.Errorf("list events: %w", err)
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
