package sqladmin

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/platform/retry"
)

// MySQL encrypts a table by copying its rows into a new one. The copy computes expressions again, and takes the row format and
// the stopwords from the session or the server. A conversion therefore looks for settings with which nothing changes. Clients
// can write until the copy has locked the table. So a second session keeps the copy from committing, and meanwhile verifies
// those settings with the final rows.

const (
	// encryptClause has the algorithm, because MySQL otherwise does nothing if the table's options already say that it is encrypted.
	encryptClause = "ENCRYPTION = 'Y', ALGORITHM = COPY"
	// checkComment begins the statements that compare a table's computed values.
	checkComment = "/* conversion to encryption */ "
	// isConversion selects the statements of Tablespaces.EncryptTable in the process list.
	isConversion = "(" + IsAgentSession + " AND info IS NOT NULL AND " +
		"(info LIKE 'ALTER TABLE% ENCRYPTION = _Y_, ALGORITHM = COPY' OR info LIKE '" + checkComment + "%'))"
)

// ErrNotPreserved means that a table is not converted, because its values or the results of queries could change.
var ErrNotPreserved = errors.New("the copy could change the table's content")

// errUnverified means that the checker's session was killed, and the copy has then committed.
var errUnverified = errors.New("the table is encrypted, but the verification of its computed values was interrupted")

// conversion is one call of Tablespaces.EncryptTable.
type conversion struct {
	Tablespaces
	name    table.Name
	copier  *ddlSession
	checker markedSession
}

// markedSession begins each statement with checkComment.
type markedSession struct{ *ddlSession }

func (s markedSession) QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error) {
	return s.Conn.QueryContext(ctx, checkComment+query, args...)
}

func (s markedSession) ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error) {
	return s.Conn.ExecContext(ctx, checkComment+query, args...)
}

// EncryptTable copies a table. Writes to it wait meanwhile. MySQL drops its histograms. If anything else could change, the
// error is ErrNotPreserved. The function began receives the IDs of the connections that do the work.
func (t Tablespaces) EncryptTable(ctx context.Context, name table.Name, began func(connections ...uint32)) error {
	checker, err := t.openSession(ctx, copyLockWait)
	if err != nil {
		return err
	}
	defer checker.discard()
	copier, err := t.openSession(ctx, copyLockWait)
	if err != nil {
		return err
	}
	defer copier.discard()
	began(copier.id, checker.id)
	err = (&conversion{Tablespaces: t, name: name, copier: copier, checker: markedSession{checker}}).run(ctx)
	switch {
	case err != nil && ctx.Err() != nil:
		checker.kill(ctx)
		return context.Cause(ctx)
	case errors.Is(err, table.ErrInexact), errors.Is(err, table.ErrNoStopwords), errors.Is(err, table.ErrDefaultStopwords):
		return fmt.Errorf("%w: %s", ErrNotPreserved, strings.TrimPrefix(err.Error(), table.ErrInexact.Error()+": "))
	}
	return err
}

func (c *conversion) run(ctx context.Context) error {
	computed, err := table.FindComputed(ctx, c.checker, c.name)
	if err != nil {
		return err
	}
	var settings table.CopySettings
	if computed != nil {
		if settings, err = computed.Search(ctx); err != nil {
			return err
		}
	}
	statement, err := c.prepareCopy(ctx, settings)
	if err != nil {
		return err
	}
	if computed == nil {
		return c.copier.run(ctx, statement)
	}
	return c.copyIf(ctx, statement, func(ctx context.Context) error { return computed.Verify(ctx, settings) })
}

// prepareCopy sets the variables of the copier's session, and returns its statement.
func (c *conversion) prepareCopy(ctx context.Context, settings table.CopySettings) (string, error) {
	var format string
	var changesFormat, fullText bool
	err := c.copier.QueryRowContext(ctx, `SELECT COALESCE(UPPER(row_format), ''), engine = 'InnoDB' AND UPPER(row_format) <> UPPER(@@innodb_default_row_format)
			AND UPPER(row_format) <> 'COMPRESSED' AND LOWER(create_options) NOT LIKE '%row_format=%',
			EXISTS (SELECT 1 FROM information_schema.statistics WHERE `+isNamed+` AND index_type = 'FULLTEXT')
		FROM information_schema.tables WHERE `+isNamed, c.name.Schema, c.name.Name, c.name.Schema, c.name.Name).Scan(&format, &changesFormat, &fullText)
	if err == nil && fullText {
		err = c.keepStopwords(ctx)
	}
	if err != nil {
		return "", err
	}
	options := encryptClause
	if changesFormat {
		options = "ROW_FORMAT = " + format + ", " + options
	}
	return "ALTER TABLE " + c.name.Quoted() + " " + options, table.Exec(ctx, c.copier, settings.Statement())
}

func (c *conversion) keepStopwords(ctx context.Context) error {
	stopwords, err := table.ReadStopwords(ctx, c.copier, c.name)
	if err != nil {
		return err
	}
	if err := stopwords.Use(ctx, c.copier); err != nil {
		return fmt.Errorf("keep the stopwords of its FULLTEXT indexes: %w", err)
	}
	return nil
}

// copyIf runs the copy, calls verify once writes are blocked, and lets the copy commit only if that succeeds.
func (c *conversion) copyIf(ctx context.Context, statement string, verify func(context.Context) error) error {
	if err := c.holdTable(ctx); err != nil {
		return err
	}
	// The checker's lock must outlast the copy, so its statements are canceled only after the copy has ended.
	copying, ended := context.WithCancel(context.WithoutCancel(ctx))
	result := make(chan error, 1)
	go func() {
		defer ended()
		result <- c.copier.run(ctx, statement)
	}()
	err := c.awaitBlockedWrites(copying)
	if err == nil {
		err = verify(copying)
	}
	if err == nil {
		_ = table.Exec(copying, c.checker.Conn, "ROLLBACK") // a lost connection releases the lock too
		return <-result
	}
	if copying.Err() != nil {
		c.checker.kill(ctx)
		return cmp.Or(<-result, errUnverified)
	}
	for copying.Err() == nil {
		_ = c.copier.server.Interrupt(copying, c.copier.id) // repeated until the copy has ended
		_ = retry.Sleep(copying, LockPoll)
	}
	if <-result == nil {
		return errUnverified
	}
	return err
}

// holdTable gives the checker a shared metadata lock, which the copy must wait for before it commits.
func (c *conversion) holdTable(ctx context.Context) error {
	return table.Exec(ctx, c.checker, "START TRANSACTION", "SELECT 1 FROM "+c.name.Quoted()+" LIMIT 0")
}

func (c *conversion) awaitBlockedWrites(ctx context.Context) error {
	for {
		var blocked bool
		err := c.db.QueryRowContext(ctx, `SELECT EXISTS (SELECT 1 FROM performance_schema.metadata_locks l
			JOIN performance_schema.threads t ON t.thread_id = l.owner_thread_id WHERE t.processlist_id = ? AND l.object_type = 'TABLE'
			AND l.object_schema = ? AND l.object_name = ? AND l.lock_status = 'GRANTED' AND `+LockType+` = ?)`,
			c.copier.id, c.name.Schema, c.name.Name, LockNoWrite).Scan(&blocked)
		if blocked || err != nil {
			return err
		}
		if err := retry.Sleep(ctx, LockPoll); err != nil {
			return err
		}
	}
}
