package consistency

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/catalog"
	"github.com/phxsql/phxsql/internal/mysql/table"
)

// A repair must not fire triggers, because the changes that the triggers made on the master are
// already in the log. MySQL cannot bypass triggers, so the repair locks the table, drops the
// triggers, and recreates them afterward. For crash recovery, the CREATE TRIGGER statements are
// stored first; see Server.Repair.

// triggers reads the triggers of the chunk's table, in firing order.
func (r *repair) triggers(ctx context.Context) (list []catalog.Object, err error) {
	entries, err := catalog.List(ctx, r.s, catalog.Only(table.Name(r.chunk.Table)), catalog.Trigger)
	if err != nil {
		return nil, fmt.Errorf("repair %v: %w", r.chunk.Table, err)
	}
	for _, e := range entries {
		t, err := catalog.Read(ctx, r.s, e.ID)
		// Refuse to repair the table if a trigger has non-ASCII text in a character set other than
		// UTF-8. The CREATE TRIGGER statements for crash recovery are stored as UTF-8, so they
		// could not recreate that trigger.
		if hasNonASCII(sql.NullString{String: t.Text, Valid: true}) && !strings.HasPrefix(t.Client, "utf8") {
			return nil, fmt.Errorf("trigger %s was written in %s: %w", t.Name, t.Client, errStillDiffers)
		}
		if err != nil {
			return nil, fmt.Errorf("read trigger %s: %w", t.Name, err)
		}
		list = append(list, t)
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
		drop, create = append(drop, t.Drop()), append(create, t.Statements()...)
	}
	again := slices.Concat(drop, create)
	if err := r.exec(ctx, "LOCK TABLES "+name(r.chunk.Table)+" WRITE"); err != nil {
		return err
	}
	if err := r.guards.StoreRecovery(again); err != nil {
		return errors.Join(err, r.exec(ctx, "UNLOCK TABLES"))
	}
	for _, q := range drop {
		if err := r.exec(ctx, q); err != nil {
			return &lostError{err} // some triggers may already be dropped; the recovery statements recreate them
		}
	}
	err = f()
	for _, q := range again {
		if failed := r.exec(ctx, q); failed != nil {
			return &lostError{errors.Join(err, failed)}
		}
	}
	if failed := errors.Join(table.Exec(ctx, r.s, Settings, RepairSettings), r.guards.StoreRecovery(nil), r.exec(ctx, "UNLOCK TABLES")); failed != nil {
		return &lostError{errors.Join(err, failed)}
	}
	return err
}

// lostError means that the session is unusable, and that the recovery statements must be executed.
type lostError struct{ err error }

func (e *lostError) Error() string { return "repair interrupted: " + e.err.Error() }
