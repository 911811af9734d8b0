package sqladmin

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"strings"
	"sync/atomic"

	"github.com/phxsql/phxsql/internal/platform/zoneinfo"
)

// The master loads the time zone tables, and they are replicated like any other rows, so that
// CONVERT_TZ returns the same result on all members. A server caches each zone that it has looked
// up, and keeps the old definition until it restarts.

// zoneBatch is how many rows one statement inserts.
const zoneBatch = 2000

// TimeZones manages the time zone tables in the mysql schema.
type TimeZones struct {
	*Client
	// filler is the ID of the connection through which Load loads the time zone tables, or 0. It
	// stays set after Load fails, because that connection's commit may still be waiting in the
	// server.
	filler atomic.Uint32
}

// IsLoader reports whether the given connection ID is the one through which Load loads the time
// zone tables.
func (z *TimeZones) IsLoader(connection uint32) bool {
	return connection != 0 && z.filler.Load() == connection
}

// Loaded reports whether the time zone tables are populated.
func (z *TimeZones) Loaded(ctx context.Context) (bool, error) {
	var n int
	err := z.QueryRow(ctx, "look for time zones", "SELECT COUNT(*) FROM mysql.time_zone_name", &n)
	return n > 0, err
}

// Load replaces the contents of the time zone tables. The rows are written to the binary log as one
// transaction. The server must therefore be the writable master, and the agent must be connected to
// it as its semi-sync replica.
func (z *TimeZones) Load(ctx context.Context, db zoneinfo.Database) error {
	if readOnly, err := z.AnyReadOnly(ctx); err != nil || readOnly {
		return fmt.Errorf("load the time zone tables: %w", cmp.Or(err, ErrReadOnly))
	}
	tx, err := z.db.BeginTx(ctx, nil)
	if err != nil {
		return fmt.Errorf("load the time zone tables: %w", err)
	}
	defer tx.Rollback() //nolint:errcheck // no effect after a commit
	var connection uint32
	if err := tx.QueryRowContext(ctx, "SELECT CONNECTION_ID()").Scan(&connection); err != nil {
		return fmt.Errorf("load the time zone tables: %w", err)
	}
	z.filler.Store(connection)
	if err := fillZones(ctx, tx, db); err != nil {
		return fmt.Errorf("load the time zone tables: %w", err)
	}
	if err := tx.Commit(); err != nil {
		return fmt.Errorf("load the time zone tables: %w", err)
	}
	z.filler.Store(0)
	z.cfg.Logger.Info("time zone tables loaded", "version", db.Version, "zones", len(db.Zones))
	return nil
}

func fillZones(ctx context.Context, tx *sql.Tx, db zoneinfo.Database) error {
	for _, table := range []string{"mysql.time_zone_name", "mysql.time_zone_transition", "mysql.time_zone_transition_type", "mysql.time_zone"} {
		if _, err := tx.ExecContext(ctx, "DELETE FROM "+table); err != nil {
			return err
		}
	}
	zones := rows{"mysql.time_zone (Time_zone_id, Use_leap_seconds)", "(?, 'N')", nil}
	names := rows{"mysql.time_zone_name (Name, Time_zone_id)", "(?, ?)", nil}
	types := rows{"mysql.time_zone_transition_type (Time_zone_id, Transition_type_id, `Offset`, Is_DST, Abbreviation)", "(?, ?, ?, ?, ?)", nil}
	transitions := rows{"mysql.time_zone_transition (Time_zone_id, Transition_time, Transition_type_id)", "(?, ?, ?)", nil}
	for i, z := range db.Zones {
		id := i + 1
		zones.add(id)
		for _, n := range z.Names {
			names.add(n, id)
		}
		for j, t := range z.Types {
			types.add(id, j, t.Offset, t.DST, t.Abbreviation)
		}
		for _, t := range z.Transitions {
			transitions.add(id, t.At, t.Type)
		}
	}
	for _, r := range []rows{zones, types, transitions, names} {
		if err := r.insert(ctx, tx); err != nil {
			return err
		}
	}
	return nil
}

// rows holds the rows to insert into one time zone table.
type rows struct {
	into, form string
	values     [][]any
}

func (r *rows) add(values ...any) { r.values = append(r.values, values) }

func (r *rows) insert(ctx context.Context, tx *sql.Tx) error {
	for begin := 0; begin < len(r.values); begin += zoneBatch {
		batch := r.values[begin:min(begin+zoneBatch, len(r.values))]
		var args []any
		for _, v := range batch {
			args = append(args, v...)
		}
		forms := strings.TrimSuffix(strings.Repeat(r.form+", ", len(batch)), ", ")
		if _, err := tx.ExecContext(ctx, "INSERT INTO "+r.into+" VALUES "+forms, args...); err != nil {
			return err
		}
	}
	return nil
}
