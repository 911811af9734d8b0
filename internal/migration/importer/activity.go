package importer

import (
	"context"
	"database/sql"
	"fmt"
	"strconv"

	"github.com/phxsql/phxsql/internal/mysql/reconnect"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// Activity holds a reading of the source server's write statistics, taken from the Performance
// Schema and information_schema. Comparing two readings shows whether rows may have changed in
// between with sql_log_bin = 0.
type Activity struct {
	Server string // server_uuid
	// Started and Now are Unix times on the server's clock. Started is accurate to a second.
	Started, Now int64
	// Observed is true if the Performance Schema records the statements that turn off a session's
	// binary logging. Switches, Undigested and Unlogged are set only in that case.
	Observed bool
	// The field Switches counts the statements that have set sql_log_bin. The field Undigested
	// counts the statements that did not fit into the Performance Schema's digest table; any of
	// them may also have set sql_log_bin.
	Switches, Undigested uint64
	// Unlogged counts the sessions that have sql_log_bin off.
	Unlogged int
	// Tables describes the selected tables. It is nil if they were not read.
	Tables map[table.Name]TableActivity
}

// TableActivity describes one table in an Activity.
type TableActivity struct {
	// Changed is the Unix time of the latest change, or 0 if the server does not know it.
	Changed int64
	// Rows and Bytes are estimates.
	Rows, Bytes int64
}

// maxPolledTables is the number of tables whose status can be read in a fraction of a second. If
// the source has more tables, a second call of Source.Activity skips their status, provided that
// the Performance Schema has counted every SET sql_log_bin statement; see Activity.Observes.
const maxPolledTables = 1000

const (
	// observedQuery tells whether the Performance Schema collects statement digests. The import
	// uses the digests to detect sessions that turn off binary logging. However, init_connect or a
	// stored program can set sql_log_bin without leaving a digest. Therefore observedQuery also
	// checks init_connect, and programsQuery checks the stored programs.
	observedQuery = `SELECT @@performance_schema AND LOWER(@@init_connect) NOT LIKE '%sql_log_bin%'
		AND (SELECT COUNT(*) FROM performance_schema.setup_consumers WHERE name IN ('global_instrumentation', 'statements_digest') AND enabled = 'YES') = 2
		AND (SELECT COUNT(*) FROM performance_schema.setup_instruments WHERE name = 'statement/sql/set_option' AND enabled = 'YES') = 1`
	programsQuery = `SELECT NOT EXISTS (SELECT 1 FROM information_schema.routines
		WHERE routine_schema NOT IN ('sys', 'mysql') AND LOWER(routine_definition) LIKE '%sql_log_bin%')
		AND NOT EXISTS (SELECT 1 FROM information_schema.events WHERE LOWER(event_definition) LIKE '%sql_log_bin%')`
	switchesQuery = `SELECT COALESCE(SUM(IF(digest IS NULL, 0, count_star - sum_errors)), 0), COALESCE(SUM(IF(digest IS NULL, count_star, 0)), 0)
		FROM performance_schema.events_statements_summary_by_digest
		WHERE digest IS NULL OR digest_text LIKE 'SET %' AND LOWER(digest_text) LIKE '%sql_log_bin%'`
	unloggedQuery = `SELECT COUNT(*) FROM performance_schema.variables_by_thread WHERE variable_name = 'sql_log_bin' AND variable_value = 'OFF'`
	changesQuery  = `SELECT table_schema, table_name, GREATEST(COALESCE(UNIX_TIMESTAMP(update_time), 0), COALESCE(UNIX_TIMESTAMP(create_time), 0)) DIV 1,
		COALESCE(table_rows, 0), COALESCE(data_length, 0) FROM information_schema.tables WHERE table_type = 'BASE TABLE' AND table_schema NOT IN (`
)

// Activity reads the source server's write statistics. The parameter earlier is nil for the first
// reading. For a second reading, the caller passes the first one, and Activity saves time by
// skipping the queries that are not needed to compare the two.
func (o *Source) Activity(ctx context.Context, earlier *Activity) (a Activity, err error) {
	conn, err := o.session(ctx)
	if err != nil {
		return a, err
	}
	defer reconnect.Discard(conn)
	if err = a.readClock(ctx, conn); err == nil && (earlier == nil || earlier.Observed) {
		if err = a.readSessions(ctx, conn, earlier == nil); wire.IsServerError(err) { // the account or the server lacks these tables
			a.Observed, err = false, nil
		}
	}
	if err == nil && (earlier == nil || len(earlier.Tables) <= maxPolledTables || !a.Observes(*earlier)) {
		a.Tables, err = o.tableActivity(ctx, conn)
	}
	if err != nil {
		return a, fmt.Errorf("look for unlogged changes on the source server: %w", err)
	}
	return a, nil
}

// Observes reports whether the Performance Schema has counted every SET sql_log_bin statement
// between the readings earlier and a. Only then does an unchanged a.Switches prove that no session
// has turned binary logging off.
func (a Activity) Observes(earlier Activity) bool {
	return a.Observed && earlier.Observed && a.Undigested == earlier.Undigested
}

func (a *Activity) readClock(ctx context.Context, conn *sql.Conn) error {
	var name, uptime string
	if err := conn.QueryRowContext(ctx, "SELECT @@GLOBAL.server_uuid, UNIX_TIMESTAMP()").Scan(&a.Server, &a.Now); err != nil {
		return err
	}
	if err := conn.QueryRowContext(ctx, "SHOW GLOBAL STATUS LIKE 'Uptime'").Scan(&name, &uptime); err != nil {
		return err
	}
	seconds, err := strconv.ParseInt(uptime, 10, 64)
	a.Started = a.Now - seconds
	return err
}

// readSessions looks for signs that a session has turned off binary logging. It reads the counters
// of statements that set sql_log_bin. For a first reading, it then counts the sessions that have
// sql_log_bin off. This order ensures that no session is missed. A session that turned off
// sql_log_bin before the counters were read is counted now. A session that does so later increments
// a counter, which the next call reads.
func (a *Activity) readSessions(ctx context.Context, conn *sql.Conn, first bool) error {
	err := conn.QueryRowContext(ctx, observedQuery).Scan(&a.Observed)
	if err == nil && a.Observed && first {
		err = conn.QueryRowContext(ctx, programsQuery).Scan(&a.Observed)
	}
	if err != nil || !a.Observed {
		return err
	}
	if err := conn.QueryRowContext(ctx, switchesQuery).Scan(&a.Switches, &a.Undigested); err != nil {
		return err
	}
	// List the sessions that have binary logging off only if necessary, because the query locks
	// each session in turn.
	if !first || a.Switches+a.Undigested == 0 {
		return nil
	}
	return conn.QueryRowContext(ctx, unloggedQuery).Scan(&a.Unlogged)
}

func (o *Source) tableActivity(ctx context.Context, conn *sql.Conn) (map[table.Name]TableActivity, error) {
	tables := map[table.Name]TableActivity{}
	return tables, table.Each(ctx, conn, changesQuery+systemSchemas+")", nil, func(rows *sql.Rows) error {
		var name table.Name
		var t TableActivity
		err := rows.Scan(&name.Schema, &name.Name, &t.Changed, &t.Rows, &t.Bytes)
		if o.selects(name.Schema, name.Name) {
			tables[name] = t
		}
		return err
	})
}
