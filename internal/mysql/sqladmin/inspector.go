package sqladmin

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/sql/ddl"
)

const (
	// blockedPoll is the interval at which Inspect checks whether its query is waiting for a lock.
	blockedPoll = 20 * time.Millisecond
	// inspectionTimeout is how long Inspect waits for a query that is slow but not blocked by a
	// lock. It is also the longest delay that such a query can add to a commit, because the agent
	// may need the result before it acknowledges the commit.
	inspectionTimeout = 2 * time.Second
)

// ErrBlocked means that Inspect has stopped waiting for a query that is blocked by a lock, because
// waiting could cause a deadlock. For example, most queries and all logins need the ACL cache lock.
// A statement such as GRANT holds that lock until the agent sends the semi-sync acknowledgement for
// its commit. The agent may in turn need the query's result before it can send the acknowledgement.
var ErrBlocked = errors.New("the server cannot be inspected now")

// Inspector examines the sessions and tables of a master. It has its own connections, and needs the
// Performance Schema.
type Inspector struct {
	*Client
	// monitor is a connection that is reserved for checking whether the inspector's queries are
	// waiting for a lock. The check needs a connection that is open and idle, because the ACL cache
	// lock that blocks those queries also blocks new logins.
	monitor *sql.DB
	blocked atomic.Int32 // number of abandoned inspections that still wait for a lock
}

// NewInspector returns an inspector, which the caller must close. The inspector remains valid when
// the server restarts.
func (c *Client) NewInspector() (*Inspector, error) {
	own, err := c.Separate()
	if err != nil {
		return nil, err
	}
	own.db.SetMaxOpenConns(0) // unlimited; callers limit the number of TableHold sessions
	monitor, err := openPool(c.cfg, c.defaults)
	if err != nil {
		return nil, errors.Join(err, own.db.Close())
	}
	monitor.SetMaxOpenConns(1)
	return &Inspector{Client: own, monitor: monitor}, nil
}

// Close closes the connections.
func (i *Inspector) Close() error { return errors.Join(i.db.Close(), i.monitor.Close()) }

// Connect opens the two connections that Inspect needs. They are opened in advance, because a lock
// might block logins later.
func (i *Inspector) Connect(ctx context.Context) error {
	if err := i.monitor.PingContext(ctx); err != nil {
		return fmt.Errorf("connect to inspect sessions: %w", err)
	}
	return i.Ping(ctx)
}

// Inspect runs queries without the risk of waiting indefinitely for a lock. It calls f, which must
// query the server through i, and returns the result. If f has to wait for a lock, Inspect returns
// ErrBlocked, and f keeps running until the lock is free.
func Inspect[T any](ctx context.Context, i *Inspector, f func(context.Context) (T, error)) (result T, err error) {
	if i.blocked.Load() > 0 && i.waits(ctx) {
		return result, ErrBlocked
	}
	type outcome struct {
		value T
		err   error
	}
	done := make(chan outcome, 1)
	go func() {
		value, err := f(ctx)
		done <- outcome{value, err}
	}()
	for deadline := time.Now().Add(inspectionTimeout); ; {
		select {
		case o := <-done:
			return o.value, o.err
		case <-time.After(blockedPoll):
		}
		if i.waits(ctx) || time.Now().After(deadline) {
			i.blocked.Add(1)
			go func() {
				<-done
				i.blocked.Add(-1)
			}()
			return result, ErrBlocked
		}
	}
}

// waits reports whether any session is waiting for the ACL cache lock, or a session of the agent
// for FLUSH TABLES. It also reports true if it cannot read the sessions. Other users count because
// the inspector's own login has no user yet, and because a waiting SHOW VARIABLES holds a mutex
// that the inspector's queries need.
//
// SHOW PROCESSLIST is only the fallback, because it waits for every session that is in
// COM_CHANGE_USER, and that command waits for the ACL cache lock.
func (i *Inspector) waits(ctx context.Context) (waits bool) {
	ctx, cancel := context.WithTimeout(ctx, inspectionTimeout)
	defer cancel()
	const query = "SELECT PROCESSLIST_USER AS user, PROCESSLIST_STATE AS state FROM performance_schema.threads"
	sessions, err := table.Records[map[string]string](ctx, i.monitor, query)
	for _, s := range sessions {
		waits = waits || s["state"] == "Waiting for acl cache lock" || (s["user"] == AgentUser && s["state"] == "Waiting for table flush")
	}
	return waits || err != nil
}

// SessionVariables returns the named session variables of a connection. An empty value stands for
// NULL.
func (i *Inspector) SessionVariables(ctx context.Context, connection uint32, names ...string) (map[string]string, error) {
	var thread uint64
	if err := i.QueryRow(ctx, "find session", fmt.Sprintf("SELECT PS_THREAD_ID(%d)", connection), &thread); err != nil {
		return nil, err
	}
	values, err := ThreadVariables(ctx, i.db, thread, names...)
	if err == nil && len(values) == 0 {
		err = fmt.Errorf("read variables: connection %d has ended", connection)
	}
	return values, err
}

// ThreadVariables returns the named session variables of another thread, or all of them if no name
// is given.
//
// The query has a short time limit and is retried, because it can cause a deadlock that the server
// does not detect. The cycle has three steps. The inspected thread's commit waits for mutexes that
// the query holds. The query waits for the ACL cache lock, which a statement such as GRANT holds
// until it has committed. The GRANT cannot commit before the inspected thread does.
func ThreadVariables(ctx context.Context, db *sql.DB, thread uint64, names ...string) (map[string]string, error) {
	const minLimit, maxLimit = 50 * time.Millisecond, 400 * time.Millisecond
	ctx, cancel := context.WithTimeout(ctx, QueryTimeout)
	defer cancel()
	for limit := minLimit; ; limit = min(2*limit, maxLimit) {
		values, err := ReadVariables(ctx, db, fmt.Sprintf("SELECT /*+ MAX_EXECUTION_TIME(%d) */ VARIABLE_NAME, VARIABLE_VALUE "+
			"FROM performance_schema.variables_by_thread WHERE THREAD_ID = %d AND VARIABLE_NAME", limit.Milliseconds(), thread), names)
		if !wire.HasCode(err, wire.CodeQueryTimeout) {
			return values, err
		}
	}
}

// GlobalVariables returns the global values of the named variables, which are the values that a new
// session gets.
func (i *Inspector) GlobalVariables(ctx context.Context, names ...string) (map[string]string, error) {
	return ReadVariables(ctx, i.db, "SHOW GLOBAL VARIABLES WHERE Variable_name", names)
}

// Activity returns the default schema of a connection, and at least the first 64 KiB of its current
// statement.
func (i *Inspector) Activity(ctx context.Context, connection uint32) (schema, statement string, err error) {
	ctx, cancel := context.WithTimeout(ctx, QueryTimeout)
	defer cancel()
	err = i.db.QueryRowContext(ctx, "SELECT COALESCE(db, ''), COALESCE(info, '') FROM information_schema.processlist WHERE id = ?", connection).
		Scan(&schema, &statement)
	// The query above fails while any running statement has a character outside utf8mb3, such as an
	// emoji. Fall back to SHOW FULL PROCESSLIST. The workaround in table.Inspect is not suitable
	// here, because it truncates the statement.
	if wire.HasCode(err, wire.CodeCannotConvert) {
		var sessions []map[string]string
		sessions, err = table.Records[map[string]string](ctx, i.db, "SHOW FULL PROCESSLIST")
		for _, s := range sessions {
			if s["id"] == strconv.FormatUint(uint64(connection), 10) {
				return s["db"], s["info"], nil
			}
		}
		err = cmp.Or(err, sql.ErrNoRows)
	}
	if err != nil {
		return "", "", fmt.Errorf("read the process list: %w", err)
	}
	return schema, statement, nil
}

// Written returns the tables that a connection has changed, or has locked for writing, in its open
// transaction.
func (i *Inspector) Written(ctx context.Context, connection uint32) ([]table.Name, error) {
	return table.Collect(ctx, i.db, fmt.Sprintf(`SELECT OBJECT_SCHEMA, OBJECT_NAME FROM performance_schema.metadata_locks
		WHERE OBJECT_TYPE = 'TABLE' AND LOCK_TYPE LIKE 'SHARED_WRITE%%' AND OWNER_THREAD_ID = PS_THREAD_ID(%d)`, connection),
		nil, func(n *table.Name) []any { return []any{&n.Schema, &n.Name} })
}

// Interrupt ends the current statement of a connection.
func (i *Inspector) Interrupt(ctx context.Context, connection uint32) error {
	return (&Sessions{Client: i.Client}).Interrupt(ctx, connection)
}

// Disconnect kills a connection. If the connection is in a commit that waits for a semi-sync
// acknowledgement, that commit continues to wait.
func (i *Inspector) Disconnect(ctx context.Context, connection uint32) error {
	return (&Sessions{Client: i.Client}).EndAll(ctx, []uint64{uint64(connection)})
}

// StoredName returns a table's name as the server stores it, according to lower_case_table_names.
func (i *Inspector) StoredName(ctx context.Context, name table.Name) (table.Name, error) {
	var folds bool
	if err := i.QueryRow(ctx, "read lower_case_table_names", "SELECT @@lower_case_table_names > 0", &folds); err != nil || !folds {
		return name, err
	}
	return table.Name{Schema: strings.ToLower(name.Schema), Name: strings.ToLower(name.Name)}, nil
}

// CreateStatement returns the result of SHOW CREATE TABLE, with quoted names.
func (i *Inspector) CreateStatement(ctx context.Context, name table.Name) (string, error) {
	var ignored, text string
	err := i.QueryRow(ctx, "read table definition", "SHOW CREATE TABLE "+name.Quoted(), &ignored, &text)
	return text, err
}

// ObjectText is a part of the definition of a table, view or routine.
type ObjectText struct{ Schema, Name, Text string }

func (i *Inspector) objectTexts(ctx context.Context, query string) (list []ObjectText, err error) {
	list, err = table.Collect(ctx, i.db, query, nil, func(o *ObjectText) []any { return []any{&o.Schema, &o.Name, &o.Text} })
	if err != nil {
		return nil, fmt.Errorf("read definitions: %w", err)
	}
	return list, nil
}

// StoredExpressions returns the expressions of stored generated columns, functional indexes and
// check constraints. These expressions can refer to virtual columns, so the result also has the
// expressions of virtual columns. If the parameter virtual is true, it has those of all tables.
// Otherwise it has only those of tables with a stored generated column, a check constraint or an
// index on a generated column. Quotes in the expressions are escaped with a backslash.
func (i *Inspector) StoredExpressions(ctx context.Context, virtual bool) ([]ObjectText, error) {
	return i.objectTexts(ctx, `SELECT table_schema, table_name, generation_expression FROM information_schema.columns
		WHERE generation_expression <> '' AND (`+strconv.FormatBool(virtual)+` OR (table_schema, table_name) IN
			(SELECT table_schema, table_name FROM information_schema.columns WHERE extra LIKE '%STORED%') OR (table_schema, table_name) IN
			(SELECT s.table_schema, s.table_name FROM information_schema.statistics s JOIN information_schema.columns c
			USING (table_schema, table_name, column_name) WHERE c.generation_expression <> '')
			OR (table_schema, table_name) IN (SELECT table_schema, table_name FROM information_schema.table_constraints WHERE constraint_type = 'CHECK'))
		UNION ALL SELECT table_schema, table_name, check_clause FROM information_schema.check_constraints
			JOIN information_schema.table_constraints USING (constraint_schema, constraint_name) WHERE constraint_type = 'CHECK'
		UNION ALL SELECT table_schema, table_name, expression FROM information_schema.statistics WHERE expression IS NOT NULL`)
}

// References returns SQL texts that can refer to other objects. These texts are the definitions of
// views, routines and triggers, and the names of the tables that foreign keys connect.
func (i *Inspector) References(ctx context.Context) (texts []ObjectText, err error) {
	loader := table.Loader(ctx, i.db)
	programs, err := loader.Programs(ddl.View, ddl.Procedure, ddl.Function, ddl.Trigger)
	if err != nil {
		return nil, err
	}
	for _, p := range programs {
		if user := cmp.Or(p.Table, p.Name); user.Schema != "mysql" {
			texts = append(texts, ObjectText{user.Schema, user.Name, p.Body})
		}
	}
	keys, err := loader.References()
	for _, k := range keys {
		texts = append(texts, ObjectText{k.Parent.Schema, k.Parent.Name, k.Child.Quoted()}, ObjectText{k.Child.Schema, k.Child.Name, k.Parent.Quoted()})
	}
	return texts, err
}
