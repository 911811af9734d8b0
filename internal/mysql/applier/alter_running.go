package applier

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"

	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
)

// Alters lets followers run an ALTER TABLE at the same time as the master. On a master, it observes
// the running ALTER TABLE statements. On a follower, it executes the same statements, but keeps
// them from committing (see HeldAlter). Both tasks need the Performance Schema.
type Alters struct {
	*sqladmin.Client
	life    *sqladmin.Lifecycle
	replica *Replica

	mu       sync.Mutex // serializes Hold and Exclude
	excluded int
}

// StatementID identifies a statement during the life of a server process.
type StatementID struct{ Thread, Event uint64 }

// TableLock is a metadata lock on a table, of a type that only DDL takes.
type TableLock struct {
	Statement     StatementID
	Connection    uint64
	Schema, Table string
	State         string // process list state of the thread that holds the lock
	Type          string // a LOCK_TYPE of performance_schema.metadata_locks
}

// InPlace reports whether the lock belongs to an ALTER TABLE with ALGORITHM=INPLACE that is in its
// execution phase. Such an ALTER locks its table exclusively only before and after that phase.
func (l TableLock) InPlace() bool {
	return l.Type != sqladmin.LockExclusive && (l.State == "altering table" || strings.HasPrefix(l.State, "alter table ("))
}

// Locks returns the granted DDL locks on tables, oldest thread first. A statement keeps its lock
// until it has committed or failed.
func (a *Alters) Locks(ctx context.Context) ([]TableLock, error) {
	locks, err := sqladmin.CollectRows(ctx, a.DB(), `SELECT t.THREAD_ID, COALESCE(t.PROCESSLIST_ID, 0), COALESCE(t.PROCESSLIST_STATE, ''),
			(SELECT COALESCE(MAX(EVENT_ID), 0) FROM performance_schema.events_statements_current WHERE THREAD_ID = t.THREAD_ID),
			l.OBJECT_SCHEMA, l.OBJECT_NAME, `+sqladmin.LockType+`
		FROM performance_schema.metadata_locks l STRAIGHT_JOIN performance_schema.threads t ON t.THREAD_ID = l.OWNER_THREAD_ID
		WHERE l.OBJECT_TYPE = 'TABLE' AND l.LOCK_STATUS = 'GRANTED' AND l.LOCK_TYPE IN (?, ?, ?) ORDER BY 1`,
		[]any{sqladmin.LockUpgradable, sqladmin.LockNoWrite, sqladmin.LockExclusive}, func(l *TableLock) []any {
			return []any{&l.Statement.Thread, &l.Connection, &l.State, &l.Statement.Event, &l.Schema, &l.Table, &l.Type}
		})
	if err != nil {
		return nil, fmt.Errorf("list metadata locks: %w", err)
	}
	return locks, nil
}

// Describe reads the text and session settings of the statement that owns a lock. The session might
// begin another statement during the call. The caller must therefore call Alters.Locks afterward,
// and discard the result unless the same statement still owns the lock.
func (a *Alters) Describe(ctx context.Context, l TableLock) (*queryevent.Execution, error) {
	variables, err := sqladmin.ThreadVariables(ctx, a.DB(), l.Statement.Thread)
	if err != nil {
		return nil, err
	}
	e, err := executionOf(variables)
	if err != nil {
		return nil, err
	}
	if err := a.readCollations(ctx, variables, e); err != nil {
		return nil, fmt.Errorf("read collations: %w", err)
	}
	if err := a.readText(ctx, l.Connection, e); err != nil {
		return nil, fmt.Errorf("read statement text: %w", err)
	}
	return e, e.Validate()
}

func executionOf(variables map[string]string) (*queryevent.Execution, error) {
	var errs []error
	number := func(text string, bits int) uint64 {
		n, err := strconv.ParseUint(text, 10, bits)
		errs = append(errs, err)
		return n
	}
	on := func(name string) bool { return variables[name] == "ON" }
	seconds, micros, _ := strings.Cut(variables["timestamp"], ".")
	mode, err := queryevent.ParseSQLMode(variables["sql_mode"])
	e := &queryevent.Execution{
		Session: uint32(number(variables["pseudo_thread_id"], 32)), Started: int64(number(seconds, 32)*1e6 + number(micros, 20)),
		SQLMode: mode, TimeZone: variables["time_zone"],
		AutoIncrement: [2]uint16{uint16(number(variables["auto_increment_increment"], 16)), uint16(number(variables["auto_increment_offset"], 16))},
		AutoIsNull:    on("sql_auto_is_null"), ForeignKeyChecks: on("foreign_key_checks"), UniqueChecks: on("unique_checks"),
		ExplicitDefaults: on("explicit_defaults_for_timestamp"), RequirePrimaryKey: on("sql_require_primary_key"),
		DefaultEncryption: on("default_table_encryption"),
	}
	if err = errors.Join(append(errs, err)...); err != nil {
		return nil, fmt.Errorf("read session variables: %w", err)
	}
	// Support only the default value of lc_time_names, en_US. The Query event that is built from
	// these settings needs the locale's internal number, and SQL offers no way to look that number
	// up.
	if locale := variables["lc_time_names"]; locale != "en_US" {
		return nil, fmt.Errorf("read session variables: lc_time_names is %s", locale)
	}
	return e, nil
}

func (a *Alters) readCollations(ctx context.Context, variables map[string]string, e *queryevent.Execution) error {
	names := [len(e.Collations)]string{1: variables["collation_connection"], 2: variables["collation_server"], 3: variables["default_collation_for_utf8mb4"]}
	return sqladmin.EachRow(ctx, a.DB(), "SELECT ID, COLLATION_NAME, CHARACTER_SET_NAME = ?, IS_DEFAULT = 'Yes' FROM information_schema.COLLATIONS",
		[]any{variables["character_set_client"]}, func(rows *sql.Rows) error {
			var id uint16
			var name string
			var ofClient, isDefault bool
			err := rows.Scan(&id, &name, &ofClient, &isDefault)
			if ofClient {
				e.ClientCollations = append(e.ClientCollations, id)
			}
			for i := range names {
				if names[i] == name || (i == 0 && ofClient && isDefault) {
					e.Collations[i] = id
				}
			}
			return err
		})
}

// readText stores a connection's current statement and default schema in e. It uses SHOW FULL
// PROCESSLIST, because the process list tables truncate the text or convert its character set.
func (a *Alters) readText(ctx context.Context, connection uint64, e *queryevent.Execution) error {
	conn, end, err := a.Session(ctx)
	if err != nil {
		return err
	}
	defer end()
	if _, err := conn.ExecContext(ctx, "SET character_set_results = binary"); err != nil {
		return err
	}
	return sqladmin.EachRow(ctx, conn, "SHOW FULL PROCESSLIST", nil, func(rows *sql.Rows) error {
		columns, err := rows.Columns() // Percona Server returns more columns than MySQL
		if err != nil {
			return err
		}
		values := make([]sql.RawBytes, len(columns))
		into := make([]any, len(columns))
		for i := range values {
			into[i] = &values[i]
		}
		const (
			id     = 0
			schema = 3
			text   = 7
		)
		if err := rows.Scan(into...); err != nil {
			return err
		}
		if len(values) > text && string(values[id]) == strconv.FormatUint(connection, 10) {
			e.Schema, e.Text = string(values[schema]), append([]byte(nil), values[text]...)
		}
		return nil
	})
}
