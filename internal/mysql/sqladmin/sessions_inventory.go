package sqladmin

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// Inventory lists what an idle session holds, such as locks, user variables and prepared
// statements, as far as the Performance Schema shows it. Members exchange inventories as JSON; see
// docs/internals/proxy.md.
type Inventory struct {
	UserLock       string   `json:"user_lock,omitempty"`  // name of one of the session's GET_LOCK locks
	UserLocks      []string `json:"user_locks,omitempty"` // the names of all of them
	OtherLock      bool     `json:"other_lock,omitempty"`
	Handler        bool     `json:"handler,omitempty"` // HANDLER or LOCK TABLES is in effect
	TemporaryTable bool     `json:"temporary_table,omitempty"`
	UserVariables  []string `json:"user_variables,omitempty"`
	// Prepared maps the lowercase name of each statement created by PREPARE to its text, which is
	// truncated at 1,024 bytes.
	Prepared map[string]string `json:"prepared,omitempty"`
}

// HoldsResources reports whether the session holds something that cannot move to another server. It
// returns false if i is nil.
func (i *Inventory) HoldsResources() bool {
	return i != nil && (i.UserLock != "" || i.OtherLock || i.Handler || i.TemporaryTable)
}

// ErrNotInstrumented is returned if the Performance Schema shows only part of a session's state, or
// nothing. That can happen if the user has disabled instruments.
var ErrNotInstrumented = errors.New("the Performance Schema is incomplete")

// inventoryQuery returns one row for each item of session state. The columns are the item's kind,
// owner, name and text. The owner is a thread ID, or a connection ID for a temporary table. Only
// InnoDB's temporary tables are listed, because clients cannot create any others.
//
// The locks of LOCK TABLES are found by their type, because their duration is not shown as EXPLICIT.
//
// The query also checks that metadata locks are instrumented, by looking for its own locks. If it
// finds none, it returns no rows of the kind "session". The query avoids joins, because each index
// lookup in these Performance Schema tables is a full scan.
const inventoryQuery = `
	SELECT _binary'session', thread_id, CAST(processlist_id AS BINARY), _binary'' FROM performance_schema.threads
		WHERE instrumented = 'YES' AND type = 'FOREGROUND' AND processlist_id IS NOT NULL
		AND EXISTS (SELECT 1 FROM performance_schema.metadata_locks WHERE owner_thread_id = PS_CURRENT_THREAD_ID())
	UNION ALL SELECT object_type, COALESCE(owner_thread_id, 0), COALESCE(object_name, ''), ''
		FROM performance_schema.metadata_locks WHERE lock_duration = 'EXPLICIT'
			OR (object_type = 'TABLE' AND lock_status = 'GRANTED' AND lock_type IN ('SHARED_READ_ONLY', 'SHARED_NO_READ_WRITE'))
	UNION ALL SELECT 'variable', thread_id, variable_name, '' FROM performance_schema.user_variables_by_thread
	UNION ALL SELECT 'prepared', owner_thread_id, statement_name, sql_text
		FROM performance_schema.prepared_statements_instances WHERE statement_name IS NOT NULL
	UNION ALL SELECT 'temporary', id, '', ''
		FROM information_schema.innodb_session_temp_tablespaces JOIN information_schema.innodb_temp_table_info USING (space) WHERE purpose = 'USER'
	UNION ALL SELECT 'lost', 0, '', '' FROM performance_schema.global_status
		WHERE variable_name IN ('Performance_schema_metadata_lock_lost', 'Performance_schema_prepared_statements_lost') AND variable_value <> '0'`

// Inspect returns the inventories of all instrumented sessions, by connection ID.
func (s *Sessions) Inspect(ctx context.Context) (map[uint32]*Inventory, error) {
	rows, err := s.db.QueryContext(ctx, inventoryQuery)
	if err != nil {
		return nil, fmt.Errorf("inspect sessions: %w", err)
	}
	defer rows.Close()
	byThread := map[uint64]*Inventory{}
	byConnection := map[uint32]*Inventory{}
	temporary := map[uint32]bool{}
	for rows.Next() {
		var owner uint64
		var kind, name, text string
		if err := rows.Scan(&kind, &owner, &name, &text); err != nil {
			return nil, fmt.Errorf("inspect sessions: %w", err)
		}
		if byThread[owner] == nil {
			byThread[owner] = &Inventory{Prepared: map[string]string{}}
		}
		switch kind {
		case "lost":
			return nil, ErrNotInstrumented
		case "temporary":
			temporary[uint32(owner)] = true
		case "session":
			id, _ := strconv.ParseUint(name, 10, 32) // the column is numeric
			byConnection[uint32(id)] = byThread[owner]
		default:
			byThread[owner].add(kind, name, text)
		}
	}
	for id, i := range byConnection {
		i.TemporaryTable = temporary[id]
	}
	return byConnection, rows.Err()
}

func (i *Inventory) add(kind, name, text string) {
	switch kind {
	case "variable":
		i.UserVariables = append(i.UserVariables, lowerASCII(name))
	case "prepared":
		i.Prepared[lowerASCII(name)] = text
	case "TABLE":
		i.Handler = true
	case "USER LEVEL LOCK":
		i.UserLock = name
		i.UserLocks = append(i.UserLocks, name)
	default:
		i.OtherLock = true
	}
}

func lowerASCII(name string) string {
	return strings.Map(func(r rune) rune {
		if r >= 'A' && r <= 'Z' {
			return r + 'a' - 'A'
		}
		return r
	}, name)
}

// UserVariable returns the value of a session's user variable as text, or "" if the value is NULL.
func (s *Sessions) UserVariable(ctx context.Context, connection uint32, name string) (string, error) {
	var value sql.NullString
	err := s.db.QueryRowContext(ctx, `SELECT (SELECT variable_value FROM performance_schema.user_variables_by_thread v
		WHERE v.thread_id = t.thread_id AND LOWER(variable_name) = ?) FROM performance_schema.threads t WHERE processlist_id = ?`,
		name, connection).Scan(&value)
	if errors.Is(err, sql.ErrNoRows) {
		err = ErrNotInstrumented
	}
	if err != nil {
		return "", fmt.Errorf("read @%s of session %d: %w", name, connection, err)
	}
	return value.String, nil
}

// SystemVariable returns a session's value of a system variable.
func (s *Sessions) SystemVariable(ctx context.Context, connection uint32, name string) (string, error) {
	var thread uint64
	err := s.db.QueryRowContext(ctx, "SELECT thread_id FROM performance_schema.threads WHERE processlist_id = ?", connection).Scan(&thread)
	if err != nil {
		return "", fmt.Errorf("read %s of session %d: %w", name, connection, err)
	}
	values, err := ThreadVariables(ctx, s.db, thread, name)
	return values[name], err
}
