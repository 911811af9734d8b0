package applier

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// rebuildSpace is how many times a table's size must be free before it is rebuilt: for the copy,
// and for the new indexes, which have their own files.
const rebuildSpace = 2

var (
	errRebuildUnsafe = errors.New("rebuilding the table on one member could make it diverge")
	errNoSpace       = errors.New("the disk has no room for a copy of the table")
)

// ruledOutRebuild reports whether err concerns one table, rather than the connection to the server.
func ruledOutRebuild(err error) bool {
	return wire.IsServerError(err) || errors.Is(err, errRebuildUnsafe) || errors.Is(err, errNoSpace) ||
		errors.Is(err, table.ErrNoStopwords) || errors.Is(err, table.ErrInexact)
}

// introducer matches the character set prefix of a string literal, such as _utf8mb4, in an
// expression as information_schema shows it.
var introducer = regexp.MustCompile(`\b_([a-z0-9]+)\\'`)

// checkLiterals returns errRebuildUnsafe if a rebuild could change the table's definition. ALTER
// TABLE converts the literals of expressions, such as those of generated columns, to the character
// sets of the columns.
func (f *FullTextIndexes) checkLiterals(ctx context.Context, conn *sql.Conn, name table.Name, definition string) error {
	if !strings.Contains(definition, "'") {
		return nil
	}
	d, err := table.Describe(ctx, conn, name)
	if err != nil {
		return err
	}
	expressions, err := (&sqladmin.Inspector{Client: f.Client}).StoredExpressions(ctx, true)
	for _, e := range expressions {
		for _, literal := range introducer.FindAllStringSubmatch(e.Text, -1) {
			if e.Schema == name.Schema && e.Name == name.Name && slices.ContainsFunc(d.Columns, func(c table.Column) bool {
				return c.Collation != "" && !strings.HasPrefix(c.Collation, literal[1]+"_") && strings.Contains(e.Text, sqltext.Name(c.Name))
			}) {
				return fmt.Errorf("%w: an expression has a %s literal, and a column in another character set", errRebuildUnsafe, literal[1])
			}
		}
	}
	return err
}

// rebuild rebuilds the whole table with ALTER TABLE ... FORCE. Recreating only the indexes would
// not suffice, because InnoDB would keep the list of deleted documents.
func (f *FullTextIndexes) rebuild(ctx context.Context, t fullTextTable) error {
	if total, free := datadir.Volume(f.Config().DataDir); total > 0 && free < rebuildSpace*t.size {
		return errNoSpace
	}
	return f.local.Write(ctx, func(conn *sql.Conn) error { return f.rebuildOn(ctx, conn, t) })
}

func (f *FullTextIndexes) rebuildOn(ctx context.Context, conn *sql.Conn, t fullTextTable) error {
	if err := table.Exec(ctx, conn, lockTimeout(ctx, conn), sqladmin.AcceptDefinitions, "SET SESSION foreign_key_checks = OFF"); err != nil {
		return err
	}
	shown, err := table.ShowCreate(ctx, conn, "TABLE "+t.name.Quoted())
	if err != nil {
		return err
	}
	if err := f.checkLiterals(ctx, conn, t.name, shown["Create Table"]); err != nil {
		return err
	}
	if _, depends := table.ZoneDependence(shown["Create Table"]); depends {
		if err := f.useWritersZone(ctx, conn, t.name); err != nil {
			return err
		}
	}
	stopwords, err := table.ReadStopwords(ctx, conn, t.name)
	if err != nil {
		return err
	}
	alter := func() error {
		f.Logger().Info("rebuilding FULLTEXT indexes after a crash or a clone", telemetry.KeyName, t.name.String(), "bytes", t.size)
		return table.Exec(ctx, conn, "ALTER TABLE "+t.name.Quoted()+" FORCE")
	}
	if err := stopwords.Use(ctx, conn); errors.Is(err, table.ErrDefaultStopwords) {
		return withDefaultStopwords(ctx, conn, alter)
	} else if err != nil {
		return err
	}
	return alter()
}

// useWritersZone gives a session the settings with which a copy of the table computes the values
// that the table has now. It returns table.ErrInexact if there are none, for example because the
// rows were written in several time zones.
func (f *FullTextIndexes) useWritersZone(ctx context.Context, conn *sql.Conn, name table.Name) error {
	checker, end, err := f.Session(ctx)
	if err != nil {
		return err
	}
	defer end()
	if err := table.Exec(ctx, checker, "SET SESSION sql_log_bin = 0"); err != nil {
		return err
	}
	computed, err := table.FindComputed(ctx, checker, name)
	if err != nil || computed == nil {
		return err
	}
	settings, err := computed.Search(ctx)
	if err != nil {
		return err
	}
	if err := computed.Verify(ctx, settings); err != nil {
		return err
	}
	return table.Exec(ctx, conn, settings.Statement())
}

// withDefaultStopwords calls build while the server has no stopword table. Nothing else builds an
// index while the server starts. If the variable cannot be restored, the error fails that start.
func withDefaultStopwords(ctx context.Context, conn *sql.Conn, build func() error) error {
	const restore = "SET GLOBAL " + ServerStopwords + " = @stopwords"
	err := table.Exec(ctx, conn, "SET @stopwords = @@GLOBAL."+ServerStopwords, restore)
	if namesMissingStopwords(ServerStopwords, err) { // InnoDB uses the default list already
		return build()
	}
	if err != nil {
		return err
	}
	if err := table.Exec(ctx, conn, "SET GLOBAL "+ServerStopwords+" = NULL"); err != nil {
		return err
	}
	failed := build()
	if err := table.Exec(ctx, conn, restore); err != nil {
		return errors.New("restore " + ServerStopwords + ": " + err.Error()) // a server error would concern only the table
	}
	return failed
}

// lockTimeout returns the SET statement that limits the lock waits of a FULLTEXT rebuild. Normally,
// the limit is a week, because the table may be locked by a transaction that crash recovery is
// still rolling back. If a prepared XA transaction exists, the limit is short, because waiting does
// not make such a transaction release its locks.
func lockTimeout(ctx context.Context, conn *sql.Conn) string {
	if prepared, err := hasPrepared(ctx, conn); err != nil || prepared {
		return sqladmin.ShortLockWait + ", innodb_lock_wait_timeout = 1"
	}
	return "SET SESSION lock_wait_timeout = 604800, innodb_lock_wait_timeout = 604800"
}

func hasPrepared(ctx context.Context, s table.Session) (bool, error) {
	prepared, err := table.Records[map[string]string](ctx, s, "XA RECOVER")
	return len(prepared) > 0, err
}
