package undo

import (
	"context"
	"database/sql"
	"encoding/base64"
	"errors"
	"fmt"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/rowevent"
	"github.com/phxsql/phxsql/internal/platform/hint"
)

// MySQL's errors that concern one row.
const (
	errDuplicate = 1062
	errNoRow     = 1032
)

// Options are what an undo needs to know.
type Options struct {
	// Overwrite has rows that have changed since get what they were before the transactions.
	Overwrite bool
	// Commit makes it so. Without it everything is tried, and rolled back.
	Commit bool
	// ServerVersion and ServerID are those of the server.
	ServerVersion string
	ServerID      uint32
}

// Step is what is done to one row, or why nothing is.
type Step struct {
	Schema, Table string
	// From is the row as it was found in the log, or nil to insert one; To is what becomes of it,
	// or nil if it goes.
	From, To rowevent.Row
	// Changed says how the row has changed since, if it has.
	Changed string
	// Done is false if nothing is done to the row, for that reason.
	Done bool
}

// Refusal is returned for what cannot be taken back at all.
type Refusal struct{ error }

// Unwrap returns the error, which has a hint.
func (r *Refusal) Unwrap() error { return r.error }

func refuse(next, format string, args ...any) error {
	return &Refusal{hint.Add(fmt.Errorf(format, args...), next)}
}

// ErrOutcome says that the server did not answer to COMMIT.
var ErrOutcome = errors.New("the outcome is unknown")

// undo is one that runs.
type undo struct {
	o      Options
	conn   *sql.Conn
	schema schema
	keys   foreignKeys
	tell   func(Step)
}

// Run takes back changes, which are in the order of the log, in one transaction of a session that
// is used for nothing else afterwards. Tell is called for each row.
func Run(ctx context.Context, conn *sql.Conn, changes []rowevent.Change, o Options, tell func(Step)) error {
	u := &undo{o: o, conn: conn, tell: tell, schema: schema{conn: conn}}
	if err := u.begin(ctx); err != nil {
		return err
	}
	for i := len(changes) - 1; i >= 0; i-- {
		if err := u.one(ctx, &changes[i]); err != nil {
			return errors.Join(err, u.exec(ctx, "ROLLBACK"))
		}
	}
	if err := u.keys.check(ctx, &u.schema); err != nil {
		return errors.Join(err, u.exec(ctx, "ROLLBACK"))
	}
	if !o.Commit {
		return u.exec(ctx, "ROLLBACK")
	}
	err := u.exec(ctx, "COMMIT")
	var refused *mysql.MySQLError
	if err != nil && !errors.As(err, &refused) {
		return fmt.Errorf("%w: %w", ErrOutcome, err)
	}
	return err
}

func (u *undo) exec(ctx context.Context, query string) error {
	if _, err := u.conn.ExecContext(ctx, query); err != nil {
		return fmt.Errorf("%.30s: %w", query, err)
	}
	return nil
}

// begin prepares the session. A format description makes the server expect a GTID of a log that is
// replayed; the transaction gets one of its own instead.
func (u *undo) begin(ctx context.Context) error {
	head := binlog.AppendFormatDescription(nil, u.o.ServerVersion, u.o.ServerID, time.Now(), time.Time{}, 0, 0)
	for _, q := range []string{
		"SET time_zone = '+00:00', character_set_results = NULL, innodb_lock_wait_timeout = 10, transaction_isolation = 'READ-COMMITTED'",
		statement(head), "SET gtid_next = 'AUTOMATIC'", "START TRANSACTION",
	} {
		if err := u.exec(ctx, q); err != nil {
			return err
		}
	}
	return nil
}

func statement(events []byte) string {
	return "BINLOG '" + base64.StdEncoding.EncodeToString(events) + "'"
}

// one takes back the change of one row.
func (u *undo) one(ctx context.Context, c *rowevent.Change) error {
	if err := u.schema.check(ctx, c); err != nil {
		return err
	}
	if err := u.schema.checkCascades(ctx, c); err != nil {
		return err
	}
	was, is := c.Images()
	step := Step{Schema: c.Schema, Table: c.Table, From: c.After, To: c.Before}
	there, same, err := u.look(ctx, c, was, is)
	if err != nil {
		return err
	}
	switch {
	case is == nil && there:
		step.Changed = "there is a row with this key again"
		is = was // it is overwritten in place
	case is != nil && !there:
		step.Changed = "the row is gone, or has another key"
		is = nil
	case is != nil && !same:
		step.Changed = "the row has changed since"
	}
	if step.Changed != "" && (!u.o.Overwrite || len(c.Key) == 0) || is == nil && was == nil {
		u.tell(step)
		return nil
	}
	_, err = u.conn.ExecContext(ctx, statement(rowevent.Events(is, was, u.o.ServerID, time.Now())))
	var refused *mysql.MySQLError
	if errors.As(err, &refused) && (refused.Number == errDuplicate || refused.Number == errNoRow) {
		if u.o.Overwrite {
			return refuse("change that row first, or leave out --overwrite", "a row of %s.%s cannot be written: %s", c.Schema, c.Table, refused.Message)
		}
		step.Changed = refused.Message
		u.tell(step)
		return nil
	}
	if err != nil {
		return fmt.Errorf("write a row of %s.%s: %w", c.Schema, c.Table, err)
	}
	u.keys.note(c, is, was)
	step.Done = true
	u.tell(step)
	return nil
}

// look finds the row that the change has left, or the one that stands where it took one away.
// Without a primary key nothing can stand there.
func (u *undo) look(ctx context.Context, c *rowevent.Change, was, is *rowevent.Image) (there, same bool, err error) {
	switch {
	case is != nil:
		return u.schema.find(ctx, c, is)
	case len(c.Key) > 0:
		return u.schema.find(ctx, c, was)
	}
	return false, false, nil
}
