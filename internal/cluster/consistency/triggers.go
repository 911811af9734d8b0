package consistency

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/sqltext"
	"github.com/phxsql/phxsql/internal/mysql/table"
)

// A repair must not fire triggers, because their effects on the master are already in the log.
// MySQL cannot bypass triggers, so the repair locks the table, drops them, and recreates them
// afterward. The statements that recreate them are stored first, for crash recovery; see
// Server.Repair.

// trigger is a trigger's definition and the session settings that it depends on.
type trigger struct {
	name                         string
	statement, mode, client, con string
}

// triggers lists the triggers of the chunk's table, in firing order.
func (r *repair) triggers(ctx context.Context) ([]trigger, error) {
	var list []trigger
	err := table.Each(ctx, r.s, `SELECT trigger_name, sql_mode, character_set_client, collation_connection FROM information_schema.triggers
		WHERE event_object_schema = ? AND event_object_table = ? ORDER BY event_manipulation, action_timing, action_order`,
		[]any{r.chunk.Schema, r.chunk.Name}, func(rows *sql.Rows) error {
			var t trigger
			err := rows.Scan(&t.name, &t.mode, &t.client, &t.con)
			list = append(list, t)
			return err
		})
	if err != nil {
		return nil, fmt.Errorf("list triggers of %v: %w", r.chunk.Table, err)
	}
	for i := range list {
		t := &list[i]
		var skip sql.RawBytes
		err := table.Each(ctx, r.s, "SHOW CREATE TRIGGER "+name(Table{r.chunk.Schema, t.name}), nil, func(rows *sql.Rows) error {
			return rows.Scan(&skip, &skip, &t.statement, &skip, &skip, &skip, &skip)
		})
		if err != nil {
			return nil, fmt.Errorf("read trigger %s: %w", t.name, err)
		}
		if beyondASCII(sql.NullString{String: t.statement, Valid: true}) && !strings.HasPrefix(t.client, "utf8") {
			return nil, fmt.Errorf("trigger %s was written in %s: %w", t.name, t.client, errStillDiffers)
		}
	}
	return list, nil
}

// withoutTriggers calls f while the table has no triggers.
func (r *repair) withoutTriggers(ctx context.Context, f func() error) (err error) {
	list, err := r.triggers(ctx)
	if err != nil {
		return err
	}
	if len(list) == 0 {
		return f()
	}
	var drop, create []string
	for _, t := range list {
		drop = append(drop, "DROP TRIGGER IF EXISTS "+name(Table{r.chunk.Schema, t.name}))
		create = append(create, fmt.Sprintf("SET SESSION sql_mode = %s, character_set_client = %s, collation_connection = %s",
			sqltext.Text(t.mode), t.client, t.con), t.statement)
	}
	again := slices.Concat([]string{"USE " + sqltext.Name(r.chunk.Schema)}, drop, create, []string{"SET NAMES utf8mb4"})
	if err := r.exec(ctx, "LOCK TABLES "+name(r.chunk.Table)+" WRITE"); err != nil {
		return err
	}
	if err := r.guards.Promise(again); err != nil {
		return errors.Join(err, r.exec(ctx, "UNLOCK TABLES"))
	}
	for _, q := range drop {
		if err := r.exec(ctx, q); err != nil {
			return &lostError{err} // some may be dropped; the recovery statements recreate them
		}
	}
	err = f()
	for _, q := range again {
		if failed := r.exec(ctx, q); failed != nil {
			return &lostError{errors.Join(err, failed)}
		}
	}
	if failed := errors.Join(table.Exec(ctx, r.s, Settings, RepairSettings), r.guards.Promise(nil), r.exec(ctx, "UNLOCK TABLES")); failed != nil {
		return &lostError{errors.Join(err, failed)}
	}
	return err
}

// lostError means that the session is unusable, and that the recovery statements must be executed.
type lostError struct{ err error }

func (e *lostError) Error() string { return "repair interrupted: " + e.err.Error() }
