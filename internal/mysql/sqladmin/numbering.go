package sqladmin

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/sql/schema"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// ScratchSchema and ScratchPrefix determine the names of scratch tables, through which the master
// writes a client table's rows to the binary log (see Scratch). Scratch tables exist only on the
// master, in a schema that clients cannot change. The agent must therefore rewrite their binary log
// events to name the client's table, before it proposes the events to the replicated log.
const (
	ScratchSchema = "mysql"
	ScratchPrefix = "phxsql_scratch_"
)

// Layout holds the properties of a table that determine how its existing rows are numbered when
// ALTER TABLE adds an AUTO_INCREMENT column.
type Layout struct {
	Exists        bool
	Keyed         bool   // the rows are ordered by a primary key, or a unique key in its place
	AutoIncrement string // name of the AUTO_INCREMENT column, if any
	DocumentID    bool   // the table has a column FTS_DOC_ID, whose values cannot be reused

	definitions, values []string // per column of a scratch table: its definition, and the SQL that fills it
}

// Layout reads the committed definition of a table, and waits for no lock on it.
func (i *Inspector) Layout(ctx context.Context, name table.Name) (l Layout, err error) {
	columns, err := table.Loader(ctx, i.db).Columns(name)
	if errors.Is(err, schema.ErrNotFound) {
		return l, nil
	}
	for _, c := range columns {
		l.Exists = true
		l.Keyed = l.Keyed || c.Identifies
		l.DocumentID = l.DocumentID || c.Name == "FTS_DOC_ID"
		if c.AutoIncrement {
			l.AutoIncrement = c.Name
		}
		value, definition := sqltext.Name(c.Name), c.Type
		if c.Collation != "" {
			definition += " COLLATE " + sqltext.Name(c.Collation)
		}
		l.definitions = append(l.definitions, value+" "+definition+map[bool]string{true: " NULL", false: " NOT NULL"}[c.Nullable])
		// Copy ENUM and SET values by number, because information_schema cannot show all characters
		// of their names.
		if c.DataType == "enum" || c.DataType == "set" {
			value = "CAST(" + value + " AS UNSIGNED)"
		}
		l.values = append(l.values, value)
	}
	return l, err
}

// KeylessIn returns the tables without a key in a schema, up to the given number of tables.
func (i *Inspector) KeylessIn(ctx context.Context, schema string, limit int) (list []table.Name, err error) {
	err = table.Each(ctx, i.db, `SELECT table_name FROM information_schema.columns WHERE table_schema = ? AND table_name IN
		(SELECT table_name FROM information_schema.tables WHERE table_schema = ? AND table_type = 'BASE TABLE')
		GROUP BY table_name HAVING MAX(column_key = 'PRI') = 0 LIMIT ?`, []any{schema, schema, limit}, func(rows *sql.Rows) error {
		list = append(list, table.Name{Schema: schema})
		return rows.Scan(&list[len(list)-1].Name)
	})
	return list, err
}

// TableLocks describes the metadata locks on a table from the point of view of one connection.
type TableLocks struct {
	Alters   bool // the connection has a lock that only DDL takes
	Excludes bool // the connection's DDL blocks new writers
	Locked   bool // the connection has run LOCK TABLES ... WRITE on the table
	Written  bool // another connection has a lock that permits writes
	Waits    bool // the connection waits for an EXCLUSIVE or SHARED_NO_READ_WRITE lock
	Awaited  bool // another connection waits for one of those two lock types
}

// TableLocks reads the locks on a table.
func (i *Inspector) TableLocks(ctx context.Context, name table.Name, connection uint32) (c TableLocks, err error) {
	err = EachRow(ctx, i.db, `SELECT t.PROCESSLIST_ID <=> ?, l.LOCK_STATUS = 'GRANTED', `+LockType+`
		FROM performance_schema.metadata_locks l LEFT JOIN performance_schema.threads t ON t.THREAD_ID = l.OWNER_THREAD_ID
		WHERE l.OBJECT_TYPE = 'TABLE' AND l.OBJECT_SCHEMA = ? AND l.OBJECT_NAME = ?`, []any{connection, name.Schema, name.Name}, func(rows *sql.Rows) error {
		var own, granted bool
		var kind string
		err := rows.Scan(&own, &granted, &kind)
		denied := !granted && (kind == LockExclusive || kind == "SHARED_NO_READ_WRITE")
		if own {
			c.Alters = c.Alters || (granted && (kind == LockUpgradable || kind == LockNoWrite || kind == LockExclusive))
			c.Excludes = c.Excludes || (granted && kind == LockNoWrite) || denied
			c.Locked, c.Waits = c.Locked || (granted && kind == "SHARED_NO_READ_WRITE"), c.Waits || denied
		} else {
			c.Written, c.Awaited = c.Written || (granted && strings.HasPrefix(kind, "SHARED_WRITE")), c.Awaited || denied
		}
		return err
	})
	if err != nil {
		return c, fmt.Errorf("list the locks on %v: %w", name, err)
	}
	return c, nil
}

// TableHold is a session that keeps DDL on a table from committing, and can still read the table
// meanwhile. Its methods are not safe for concurrent use.
type TableHold struct {
	TableLocker
	*Holder
}

// Hold opens a session that requests a shared metadata lock on a table, which keeps DDL on the
// table from committing. It returns as soon as the lock is requested, even if the lock is not
// granted yet. Hold fails if the table does not exist, unless another statement, which might be
// creating the table, holds a metadata lock on that name.
func (i *Inspector) Hold(ctx context.Context, name table.Name) (*TableHold, error) {
	h := &TableHold{TableLocker: TableLocker{i.Client, name.Schema, name.Name}}
	var err error
	if h.Holder, err = h.Lock(ctx, ""); err != nil {
		return nil, err
	}
	return h, nil
}

// Granted reports whether the session has its lock.
func (h *TableHold) Granted() bool { return h.ended() && h.err == nil }

// Failed reports whether the lock request has failed, for example because the table was dropped
// meanwhile.
func (h *TableHold) Failed() bool { return h.ended() && h.err != nil }

// Close releases the lock, and aborts any statement that the session is still executing. It avoids KILL CONNECTION
// where it can: a killed session may write its last error to a descriptor that the server has already given to a new
// connection, whose login then fails.
func (h *TableHold) Close() {
	ctx, cancel := context.WithTimeout(context.Background(), QueryTimeout)
	defer cancel()
	sessions := Sessions{Client: h.Client}
	switch { // if KILL fails, closing the socket ends the session
	case !h.ended():
		_ = sessions.Interrupt(ctx, uint32(h.connection))
	case h.conn.PingContext(ctx) != nil: // the driver has given up a statement, which may not even have begun
		_ = sessions.End(ctx, h.connection)
	}
	h.Holder.Close()
}

func (h *TableHold) name() table.Name { return table.Name{Schema: h.Schema, Name: h.Table} }

// HasRows reports whether the table has at least n rows.
func (h *TableHold) HasRows(ctx context.Context, n int) (has bool, err error) {
	err = h.conn.QueryRowContext(ctx, "SELECT COUNT(*) >= ? FROM (SELECT 1 FROM "+h.name().Quoted()+" LIMIT ?) x", n, n).Scan(&has)
	return has, err
}

// Scratch is a helper table for an ALTER TABLE that adds an AUTO_INCREMENT column to a client's
// table. To assign the same values as the master, followers need that table's rows and its
// AUTO_INCREMENT counter. The master gets both into the binary log by copying them to the scratch
// table. Meanwhile, a shared metadata lock (TableHold) keeps the ALTER from committing. The scratch
// table has the same column types as the client's table, but no generated columns and no indexes.
type Scratch struct {
	hold       *TableHold
	layout     Layout
	name       string // the quoted name, including the schema
	conn       *sql.Conn
	end        func()
	connection uint32 // the ID of conn
}

// NewScratch creates a scratch table, whose name begins with ScratchPrefix. The caller must drop it.
func (h *TableHold) NewScratch(ctx context.Context, name string, l Layout) (*Scratch, error) {
	var encryption string // the default of ScratchSchema cannot be changed
	if err := h.Client.QueryRow(ctx, "read default_table_encryption", "SELECT IF(@@GLOBAL.default_table_encryption, 'Y', 'N')", &encryption); err != nil {
		return nil, err
	}
	conn, end, err := h.Client.Session(ctx)
	if err != nil {
		return nil, err
	}
	s := &Scratch{hold: h, layout: l, name: ScratchSchema + "." + sqltext.Name(name), conn: conn, end: end}
	// lock_wait_timeout breaks a possible deadlock: this CREATE TABLE waits for a backup lock, the
	// backup lock waits for the client's DDL, and that DDL is blocked by this TableHold.
	err = table.Exec(ctx, conn, table.Settings+", sql_log_bin = OFF, lock_wait_timeout = 10, innodb_strict_mode = OFF, "+
		"sql_require_primary_key = OFF, sql_generate_invisible_primary_key = OFF, explicit_defaults_for_timestamp = ON",
		"CREATE TABLE "+s.name+" ("+strings.Join(l.definitions, ", ")+") ENGINE = InnoDB ROW_FORMAT = DYNAMIC ENCRYPTION = '"+encryption+"'")
	if err == nil {
		err = conn.QueryRowContext(ctx, "SELECT CONNECTION_ID()").Scan(&s.connection)
	}
	if err != nil {
		s.Drop()
		return nil, fmt.Errorf("create scratch table: %w", err)
	}
	return s, nil
}

// Connections returns the IDs of the two connections that write to the scratch table, in LogCounter
// and LogRows.
func (s *Scratch) Connections() []uint32 { return []uint32{s.connection, uint32(s.hold.connection)} }

// LogCounter writes the AUTO_INCREMENT counter of the client's table to the binary log. It does so
// by setting the scratch table's counter to that value with ALTER TABLE.
func (s *Scratch) LogCounter(ctx context.Context) error {
	var counter uint64
	err := table.Exec(ctx, s.hold.conn, "SET information_schema_stats_expiry = 0")
	if err == nil {
		err = s.hold.conn.QueryRowContext(ctx, "SELECT COALESCE(auto_increment, 1) FROM information_schema.tables WHERE table_schema = ? AND table_name = ?",
			s.hold.Schema, s.hold.Table).Scan(&counter)
	}
	if err == nil {
		err = table.Exec(ctx, s.conn, "SET sql_log_bin = ON", fmt.Sprintf("ALTER TABLE %s AUTO_INCREMENT = %d", s.name, counter))
	}
	if err != nil {
		return fmt.Errorf("log the AUTO_INCREMENT counter: %w", err)
	}
	return nil
}

// LogRows writes the rows of the client's table to the binary log, by inserting them into the
// scratch table. Followers must delete the rows and insert them again in the master's order, so
// LogRows runs the INSERT twice. Later, rowevent.Reinsertion turns the row events of the first
// INSERT into deletions from the client's table, and those of the second into insertions. The final
// COMMIT releases the metadata lock that blocks the client's ALTER TABLE.
//
// The rows of the client's table stay locked until that COMMIT. Without these locks, a failure of
// the ALTER TABLE would let other sessions change the rows before the copy is logged.
func (s *Scratch) LogRows(ctx context.Context) error {
	insert := "INSERT INTO " + s.name + " SELECT " + strings.Join(s.layout.values, ", ") + " FROM " + s.hold.name().Quoted() + " USE INDEX () FOR SHARE"
	err := table.Exec(ctx, s.hold.conn,
		table.Settings+", foreign_key_checks = OFF, binlog_row_image = FULL, binlog_rows_query_log_events = OFF", insert, insert, "COMMIT")
	if err != nil {
		return fmt.Errorf("log the rows: %w", err)
	}
	return nil
}

// Drop drops the scratch table in the background. The drop can complete only after the TableHold
// has ended. If the table cannot be dropped, DropScratchTables removes it later.
func (s *Scratch) Drop() {
	go func() {
		defer s.end()
		_ = table.Exec(context.Background(), s.conn, "SET sql_log_bin = OFF, lock_wait_timeout = 3600", "DROP TABLE IF EXISTS "+s.name)
	}()
}

// DropScratchTables drops the scratch tables that a crash has left behind. It skips the tables
// whose names begin with the given prefix.
func (i *Inspector) DropScratchTables(ctx context.Context, keep string) error {
	statements := []string{"SET sql_log_bin = OFF, lock_wait_timeout = 1"}
	err := EachRow(ctx, i.db, "SELECT table_name FROM information_schema.tables WHERE table_schema = ? AND table_name LIKE ? AND table_name NOT LIKE ?",
		[]any{ScratchSchema, ScratchPrefix + "%", keep + "%"}, func(rows *sql.Rows) error {
			var name string
			err := rows.Scan(&name)
			statements = append(statements, "DROP TABLE "+ScratchSchema+"."+sqltext.Name(name))
			return err
		})
	if err != nil || len(statements) == 1 {
		return err
	}
	conn, end, err := i.Session(ctx)
	if err != nil {
		return err
	}
	defer end()
	return table.Exec(ctx, conn, statements...)
}
