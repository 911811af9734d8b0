package undo

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/rowevent"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/sql/schema"
)

const (
	settings = table.Settings + `, transaction_isolation = 'READ-COMMITTED', innodb_lock_wait_timeout = 10, lock_wait_timeout = 10,
		range_optimizer_max_mem_size = 0, sql_big_selects = ON, show_gipk_in_create_table_and_information_schema = ON,
		binlog_rows_query_log_events = ON, binlog_row_image = FULL, binlog_row_value_options = ''`

	// maxPacket is the driver's limit for a statement.
	maxPacket = 64 << 20
)

// errOutcome reports that the undo may or may not have been committed.
var errOutcome = errors.New("the outcome is unknown")

// environment holds the node's resources that an undo uses.
type environment struct {
	// conn is the connection that runs the undo transaction. scratch is a second connection, which
	// creates temporary tables outside of that transaction. Both connections must be discarded
	// afterward. Discarding them also rolls back a failed undo.
	conn, scratch *sql.Conn
	logged        table.Variables // the non-default session variables with which rows were last written; the COMMIT uses them too
	// openLog returns a reader that starts at or before the first transaction of a set.
	openLog func(*gtid.Set) (logReader, error)
	// writable calls a function while conn may write; see ChangesOptions.Writable.
	writable      func(context.Context, func() error) error
	backups       func(context.Context) Backups
	spoolDir      string
	serverVersion string
	serverID      uint32
}

// undo is the state of one request.
type undo struct {
	environment
	overwrite, partial bool
	merge              bool
	withoutCascades    bool
	maxEvents          int // maximum size in bytes of the events in one BINLOG statement
	log                *collector
	later              *laterChanges // nil if later changes are overwritten
	excluded           exclusions
	allKeys            []schema.ForeignKey // of all tables
	foreignKeys        []*foreignKey
	scope              scope // what the selected transactions have changed
	// omitted lists the tables whose unlogged changes the undo does not revert, and omittedAdvice
	// says how to restore them.
	omitted       []string
	omittedAdvice string
}

// run reverts transactions. If any rows conflict and the request does not allow a partial undo, run
// commits nothing and lists the conflicts in the result.
func run(ctx context.Context, env environment, req api.UndoRequest) (api.UndoResult, error) {
	u := &undo{environment: env, overwrite: req.Overwrite, partial: req.Partial, withoutCascades: req.WithoutCascades, merge: req.Merge, excluded: exclusions{}}
	res, err := u.run(ctx, req)
	if refused, ok := errors.AsType[*refusal](err); ok && refused.restore {
		refused.remedy = u.restoreAdvice(ctx, u.scope)
	}
	return res, err
}

func (u *undo) run(ctx context.Context, req api.UndoRequest) (res api.UndoResult, err error) {
	if err := u.prepareSession(ctx); err != nil {
		return res, err
	}
	spool, err := newSpool(u.spoolDir)
	if err != nil {
		return res, err
	}
	defer spool.file.Close() //nolint:errcheck // the file is unlinked
	selected, err := u.readLog(ctx, req.GTIDs, spool)
	if err == nil {
		err = u.describeTables(ctx)
	}
	if err == nil {
		err = u.watchLaterChanges(ctx, selected)
	}
	if err != nil {
		return res, err
	}
	if len(u.log.targets) == 0 {
		res = api.UndoResult{Committed: req.Commit, Steps: []api.UndoStep{}}
	} else {
		err = u.writable(ctx, func() (err error) {
			res, err = u.execute(ctx, req.Commit)
			return err
		})
	}
	if err != nil {
		return res, err
	}
	res.AlreadyReverted = selected.reverted.String()
	res.Omitted, res.OmittedHint = u.omitted, u.omittedAdvice
	return res, nil
}

// execute reverts the changes, and commits or rolls back.
func (u *undo) execute(ctx context.Context, commit bool) (api.UndoResult, error) {
	res, err := u.revert(ctx)
	if err != nil {
		return res, err
	}
	if res.Committed = commit && (res.Changed == 0 || u.partial); !res.Committed {
		return res, table.Exec(ctx, u.conn, "ROLLBACK")
	}
	// Followers compute generated columns in the time zone that the session has at the commit.
	// Therefore commit with the same non-default session variables, such as time_zone, with which
	// the rows were written.
	if err := u.logged.With(ctx, u.conn, func() error { return table.Exec(ctx, u.conn, "COMMIT") }); err != nil {
		return res, fmt.Errorf("%w: %w", errOutcome, err)
	}
	return res, nil
}

// prepareSession configures both connections, and serializes undos with GET_LOCK. A mutex in this
// process would not be enough, because mysqld can still be committing a canceled undo after the
// request has ended.
func (u *undo) prepareSession(ctx context.Context) error {
	var locked bool
	var packet int
	if err := u.conn.QueryRowContext(ctx, "SELECT GET_LOCK('phxsql.undo', 10) <=> 1, @@max_allowed_packet").Scan(&locked, &packet); err != nil {
		return fmt.Errorf("start the undo: %w", err)
	}
	if !locked {
		return refuse("repeat the command later", "another undo is running or rolling back")
	}
	u.maxEvents = (min(packet, maxPacket) - 64) / 4 * 3
	if err := table.Exec(ctx, u.scratch, settings); err != nil {
		return err
	}
	// The server accepts row events in BINLOG statements only after a format description event.
	// After that event it expects an explicit GTID, so reset gtid_next.
	format := binlog.AppendFormatDescription(nil, u.serverVersion, u.serverID, time.Now(), time.Time{}, 0, 0)
	return table.Exec(ctx, u.conn, settings, binlogStatement(format), "SET gtid_next = 'AUTOMATIC'")
}

// readLog spools the changes to revert.
func (u *undo) readLog(ctx context.Context, gtids string, spool *spool) (s selection, err error) {
	selected, err := gtid.ParseSet(gtids)
	if err != nil {
		return s, err
	}
	r, err := u.openLog(selected)
	if err != nil {
		return s, err
	}
	s, err = inEffect(ctx, r, selected, &u.scope)
	if err != nil {
		return s, err
	}
	if len(partialMarker+s.pending.String()) > rowevent.MaxAnnotation {
		return s, refuse("undo fewer transactions at once", "the GTID set has too many intervals")
	}
	if r, err = u.openLog(selected); err != nil {
		return s, err
	}
	u.log = &collector{logCursor: logCursor{reader: r}, selected: s.pending, spool: spool, byName: map[table.Name]*target{}}
	if err := u.log.read(ctx, u.log); err != nil {
		return s, err
	}
	return s, u.log.require(s.pending) // check again that all transactions were found, because the log may have been trimmed since the first pass
}

// lockTables waits for running DDL on the target tables to finish. If called within a transaction,
// it also blocks further DDL on them.
func (u *undo) lockTables(ctx context.Context, clause string) error {
	for _, t := range u.log.targets {
		err := table.Exec(ctx, u.conn, "SELECT 1 FROM "+t.name.Quoted()+" LIMIT 0 "+clause)
		if wire.HasCode(err, wire.CodeNoSuchTable, wire.CodeUnknownDatabase) {
			return needsRestore("table %v was dropped or renamed by %s", t.name, cmp.Or(t.replacedBy, "a later statement"))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// describeTables reads the current definitions and foreign keys.
func (u *undo) describeTables(ctx context.Context) error {
	err := u.lockTables(ctx, "FOR UPDATE")
	if wire.HasCode(err, wire.CodePreventedByOption) { // no DDL is running on a read-only server
		err = u.lockTables(ctx, "FOR SHARE")
	}
	if err != nil {
		return err
	}
	charsets, err := readCharsets(ctx, u.conn)
	if err != nil {
		return err
	}
	for _, t := range u.log.targets {
		if t.replacedBy != "" && !u.overwrite {
			return refuse("--overwrite applies the undo to the table that has this name now", "table %v was truncated or replaced by %s", t.name, t.replacedBy)
		}
		t.charsets = charsets
		if err := t.describe(ctx, u.scratch); err != nil {
			return err
		}
	}
	u.log.described = true
	if u.allKeys, err = table.Loader(ctx, u.conn).ForeignKeys(); err != nil {
		return err
	}
	if u.foreignKeys, err = linkForeignKeys(u.allKeys, u.log.byName); err != nil {
		return err
	}
	return u.checkCascades(ctx, u.allKeys)
}

func readCharsets(ctx context.Context, s table.Session) (rowevent.Charsets, error) {
	charsets := rowevent.Charsets{}
	return charsets, table.Each(ctx, s, "SELECT id, character_set_name FROM information_schema.collations", nil, func(rows *sql.Rows) error {
		var id uint16
		var name string
		err := rows.Scan(&id, &name)
		charsets[id] = name
		return err
	})
}
