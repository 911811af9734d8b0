package sqladmin

import (
	"context"
	"fmt"
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// List returns all scheduled events.
func (e *Events) List(ctx context.Context) ([]Event, error) {
	conn, err := e.db.Conn(ctx)
	if err != nil {
		return nil, fmt.Errorf("list events: %w", err)
	}
	defer conn.Close()
	return ListEvents(ctx, conn)
}

// LogDisabled writes ALTER EVENT ... DISABLE to the binary log for each DISABLED event that the
// callback selects, and returns those events.
//
// A client, or the event itself, may enable or drop such an event at any moment. The backup lock
// keeps their statements out between the check and the ALTER EVENT. LogDisabled fails if other DDL
// keeps it from that lock for a second.
func (e *Events) LogDisabled(ctx context.Context, selected func(Event) bool) ([]Event, error) {
	conn, end, err := e.Session(ctx)
	if err != nil {
		return nil, fmt.Errorf("log disabled events: %w", err)
	}
	defer end() // releases the lock
	if err := table.Exec(ctx, conn, "SET SESSION lock_wait_timeout = 1", "LOCK INSTANCE FOR BACKUP"); err != nil {
		return nil, fmt.Errorf("log disabled events: %w", err)
	}
	events, err := ListEvents(ctx, conn)
	if err != nil {
		return nil, err
	}
	events = slices.DeleteFunc(events, func(e Event) bool { return e.Status != StatusDisabled || !selected(e) })
	return events, AlterEvents(ctx, conn, events, func(Event) bool { return false })
}

// LogTime commits a statement that changes nothing, so that the binary log has the present time.
func (e *Events) LogTime(ctx context.Context, schema string) error {
	return e.Exec(ctx, "log the start of an event", "DROP EVENT IF EXISTS "+sqltext.Name(schema)+".`phxsql_no_such_event`")
}
