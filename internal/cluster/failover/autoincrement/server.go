package autoincrement

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/programs"
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// session is a connection to the local server that writes nothing to the binary log, and waits for a
// lock as briefly as the server allows.
type session struct {
	conn     *sql.Conn
	end      func()
	readOnly bool
	seen     map[table.Name]bool // the names that resolve has examined
}

// numbered is a table that has generated values.
type numbered struct {
	name   table.Name
	column string
	next   uint64
}

func (k *Keeper) open(ctx context.Context) (*session, error) {
	conn, end, err := k.o.Server.Session(ctx)
	if err != nil {
		return nil, err
	}
	s := &session{conn: conn, end: end, seen: map[table.Name]bool{}}
	err = table.Exec(ctx, conn, `SET sql_log_bin = OFF, sql_mode = '', foreign_key_checks = OFF, lock_wait_timeout = 1,
		innodb_lock_wait_timeout = 1, auto_increment_increment = 1, auto_increment_offset = 1,
		show_gipk_in_create_table_and_information_schema = ON`)
	if err == nil {
		err = conn.QueryRowContext(ctx, "SELECT @@GLOBAL.super_read_only").Scan(&s.readOnly)
	}
	if err != nil {
		end()
		return nil, fmt.Errorf("prepare session: %w", err)
	}
	return s, nil
}

// oldestStatement returns a time at which none of the running statements had begun.
func (s *session) oldestStatement(ctx context.Context) (time.Time, error) {
	now, seconds := time.Now(), 0
	err := s.conn.QueryRowContext(ctx, `SELECT COALESCE(MAX(processlist_time) + 1, 0) FROM performance_schema.threads
		WHERE name = 'thread/sql/one_connection' AND processlist_command IN ('Query', 'Execute') AND processlist_id <> CONNECTION_ID()`).Scan(&seconds)
	return now.Add(-time.Duration(seconds) * time.Second), err
}

// resolve returns the tables of a mark that have generated values, except those that it has returned
// before. After an error, it returns those that it has found.
func (s *session) resolve(ctx context.Context, m mark, index *programs.Index) (found []numbered, err error) {
	for pending := namesOf(m, index); len(pending) > 0; pending = pending[1:] {
		name := pending[0]
		if s.seen[name] {
			continue
		}
		s.seen[name] = true
		t, others, err := s.examine(ctx, name)
		if err != nil {
			return found, fmt.Errorf("read the counter of %v: %w", name, err)
		}
		if t.next > 0 {
			found = append(found, t)
		}
		pending = append(pending, others...)
	}
	return found, nil
}

// namesOf returns the tables, views and patterns of a mark.
func namesOf(m mark, index *programs.Index) (names []table.Name) {
	if m.program == 0 {
		return []table.Name{m.table}
	}
	for _, s := range index.Reachable(m.program) {
		for _, c := range s.Changes {
			if c.Event == "insert" {
				name := s.Qualified(c.Table)
				names = append(names, tableMark(name.Schema, name.Name).table)
			}
		}
	}
	return names
}

// examine returns the counter of a table, or else the names that a view or a pattern stands for.
func (s *session) examine(ctx context.Context, name table.Name) (t numbered, others []table.Name, err error) {
	if name.Schema == "" || name.Name == "" {
		others, err = s.matching(ctx, name)
		return t, others, err
	}
	// Unlike INFORMATION_SCHEMA, this statement has the right counter even if the table is not open.
	rows, err := table.Strings(ctx, s.conn, "SHOW CREATE TABLE "+name.Quoted())
	if e, ok := errors.AsType[*mysql.MySQLError](err); ok && e.Number != wire.CodeLockWaitTimeout {
		return t, nil, nil // a client can name anything, such as a temporary table or one that it has dropped since
	}
	if err != nil || len(rows) != 1 {
		return t, nil, err
	}
	if len(rows[0]) > 2 {
		others, err = s.names(ctx, "information_schema.view_table_usage WHERE view_schema = ? AND view_name = ?", name.Schema, name.Name)
		return t, others, err
	}
	definition := ddl.ParseShownTable(rows[0][1])
	t = numbered{name: name, column: definition.AutoIncrementColumn()}
	if definition.NextID != "" {
		t.next, err = strconv.ParseUint(definition.NextID, 10, 64)
	}
	return t, nil, err
}

// matching returns the tables and views that match a pattern.
func (s *session) matching(ctx context.Context, pattern table.Name) ([]table.Name, error) {
	const all = "information_schema.tables WHERE table_schema NOT IN ('mysql', 'sys', 'information_schema', 'performance_schema')"
	switch {
	case pattern.Schema != "":
		return s.names(ctx, all+" AND table_schema = ?", pattern.Schema)
	case pattern.Name != "":
		return s.names(ctx, all+" AND table_name = ?", pattern.Name)
	}
	return s.names(ctx, all)
}

func (s *session) names(ctx context.Context, from string, args ...any) (names []table.Name, err error) {
	rows, err := table.Strings(ctx, s.conn, "SELECT table_schema, table_name FROM "+from, args...)
	for _, r := range rows {
		names = append(names, table.Name{Schema: r[0], Name: r[1]})
	}
	return names, err
}

// followsFromRows reports whether the last value that a table had generated is in a committed row.
// It returns false if the table cannot be read.
func (s *session) followsFromRows(ctx context.Context, t numbered) bool {
	var follows bool
	query := fmt.Sprintf("SELECT COALESCE(MAX(%s), 0) >= %d FROM %s", sqltext.Name(t.column), t.next-1, t.name.Quoted())
	return s.conn.QueryRowContext(ctx, query).Scan(&follows) == nil && follows
}

// raise makes a table's counter at least next.
//
// It inserts a row with the preceding value, and rolls that back. Unlike ALTER TABLE, that need not
// wait for the transactions that use the table. ALTER TABLE is for the tables that reject a row of
// default values, for example because of a CHECK constraint.
func (s *session) raise(ctx context.Context, name table.Name, next uint64) error {
	t, _, err := s.examine(ctx, name)
	if err != nil || t.column == "" || t.next >= next {
		return err
	}
	inserted := table.Exec(ctx, s.conn, "BEGIN", fmt.Sprintf("INSERT IGNORE INTO %s (%s) VALUES (%d)", name.Quoted(), sqltext.Name(t.column), next-1))
	if err := table.Exec(ctx, s.conn, "ROLLBACK"); err != nil {
		return err
	}
	if e, ok := errors.AsType[*mysql.MySQLError](inserted); ok && e.Number == wire.CodeLockWaitTimeout {
		return inserted // the lock's holder would block ALTER TABLE too
	}
	t, _, err = s.examine(ctx, name)
	if err != nil || t.next >= next {
		return err
	}
	return table.Exec(ctx, s.conn, fmt.Sprintf("ALTER TABLE %s AUTO_INCREMENT = %d", name.Quoted(), next))
}
