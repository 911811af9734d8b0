package restore

import (
	"context"
	"crypto/sha256"
	"database/sql"
	"errors"
	"fmt"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/mysql/reconnect"
	"github.com/phxsql/phxsql/internal/mysql/sqltext"
	"github.com/phxsql/phxsql/internal/platform/hint"
)

// TableLoader makes a table in a running cluster, as any client does. Until it is whole it has
// another name and a mark, so that one that was interrupted is known and removed by the next. A
// table that is there is never touched.
type TableLoader struct {
	into, temp TableName
	db         *sql.DB
	session    *reconnect.Session
	rows       int64 // that are in the table
}

const (
	// mark is the comment of a table that is not whole.
	mark = "phxsql restore: not complete"
	// cleanUp bounds the removal of what was begun.
	cleanUp = 30 * time.Second
)

// NewTableLoader returns one for a table, and an account of the cluster. Nothing is dialed.
func NewTableLoader(cluster *mysql.Config, into TableName) (*TableLoader, error) {
	c := cluster.Clone()
	c.Logger = &mysql.NopLogger{} // errors are returned as well
	c.MaxAllowedPacket = 0        // the server's
	c.InterpolateParams, c.ParseTime = false, false
	connector, err := mysql.NewConnector(c)
	if err != nil {
		return nil, fmt.Errorf("prepare connections to the cluster: %w", err)
	}
	sum := sha256.Sum256([]byte(into.Name))
	l := &TableLoader{into: into, temp: TableName{into.Schema, fmt.Sprintf("phxsql_restoring_%x", sum[:8])}, db: sql.OpenDB(connector)}
	l.session = reconnect.New(reconnect.Options{
		DB: l.db, Lock: fmt.Sprintf("phxsql restore %x", sha256.Sum256([]byte(into.String())))[:60],
		Prepare: "SET SESSION autocommit = 1, time_zone = '+00:00', sql_mode = " + sqltext.Text(tableMode),
		Busy:    hint.Add(fmt.Errorf("another restore into %v is under way", into), "wait for its end, or choose another name"),
		Lasting: func(err error) bool { return errors.Is(err, errRows) },
	})
	return l, nil
}

// Close ends the connections.
func (l *TableLoader) Close() error {
	l.session.Close()
	return l.db.Close()
}

// Check refuses what cannot succeed, before the long work begins: it makes a small table and
// removes it, as the account will have to.
func (l *TableLoader) Check(ctx context.Context) error {
	defer l.session.Close() // it would be idle for long
	if err := l.session.Open(ctx, 0); err != nil {
		return err
	}
	var n int
	if err := l.session.Conn.QueryRowContext(ctx, "SELECT COUNT(*) FROM information_schema.schemata WHERE schema_name = ?", l.into.Schema).Scan(&n); err != nil {
		return fmt.Errorf("look for schema %s: %w", l.into.Schema, err)
	}
	if n == 0 {
		return hint.Add(fmt.Errorf("the cluster has no schema %s, or the account may not see it", l.into.Schema), "CREATE DATABASE "+sqltext.Name(l.into.Schema))
	}
	there, _, err := l.look(ctx, l.into)
	if err != nil {
		return err
	}
	if there {
		return l.exists()
	}
	if err := l.removeTemp(ctx); err != nil {
		return err
	}
	for _, q := range []string{
		"CREATE TABLE " + l.temp.quoted() + " (id INT PRIMARY KEY) COMMENT = " + sqltext.Text(mark), "INSERT INTO " + l.temp.quoted() + " VALUES (1)",
		"ALTER TABLE " + l.temp.quoted() + " ALTER id SET DEFAULT 1",
	} {
		if _, err := l.session.Conn.ExecContext(ctx, q); err != nil {
			return errors.Join(fmt.Errorf("try to make a table in %s: %w", l.into.Schema, err), l.removeTemp(ctx))
		}
	}
	return l.removeTemp(ctx)
}

func (l *TableLoader) exists() error {
	return hint.Add(fmt.Errorf("the cluster has a table %v", l.into), "nothing was done to it; choose another name")
}

// look reports whether a table or view is there, and its comment.
func (l *TableLoader) look(ctx context.Context, t TableName) (there bool, comment string, err error) {
	err = l.session.Conn.QueryRowContext(ctx, "SELECT table_comment FROM information_schema.tables WHERE table_schema = ? AND table_name = ?", t.Schema, t.Name).Scan(&comment)
	if errors.Is(err, sql.ErrNoRows) {
		return false, "", nil
	}
	if err != nil {
		return false, "", fmt.Errorf("look for %v: %w", t, err)
	}
	return true, comment, nil
}

// removeTemp removes what an interrupted restore has left.
func (l *TableLoader) removeTemp(ctx context.Context) error {
	there, comment, err := l.look(ctx, l.temp)
	if err != nil || !there {
		return err
	}
	if comment != mark {
		return hint.Add(fmt.Errorf("the cluster has a table %v that no restore has made", l.temp), "rename it, or choose another name to restore into")
	}
	if _, err := l.session.Conn.ExecContext(ctx, "DROP TABLE "+l.temp.quoted()); err != nil {
		return fmt.Errorf("remove %v: %w", l.temp, err)
	}
	return nil
}

// giveUp removes what was begun, also when ctx has ended.
func (l *TableLoader) giveUp(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanUp)
	defer cancel()
	l.session.Close() // it may be in the middle of a statement
	err := l.session.Open(ctx, cleanUp)
	if err == nil {
		err = l.removeTemp(ctx)
	}
	if err != nil {
		return hint.Add(fmt.Errorf("the table %v is left in the cluster: %w", l.temp, err), "the next restore into "+l.into.String()+" removes it; so does DROP TABLE")
	}
	return nil
}

var errRows = errors.New("its rows are not those that were written: somebody else has changed it")

// persist calls f with a session until it succeeds. After a failure the answer may have been lost
// only: done then reports whether f was carried out.
func (l *TableLoader) persist(ctx context.Context, what string, f func() error, done func() (bool, error)) error {
	again := false
	return l.session.Persist(ctx, what, func(*sql.Conn) error {
		if again {
			if was, err := done(); was || err != nil {
				return err
			}
		}
		again = true
		return f()
	})
}

func (l *TableLoader) exec(ctx context.Context, query string, args ...any) error {
	_, err := l.session.Conn.ExecContext(ctx, query, args...)
	return err
}

// create makes the table, without rows.
func (l *TableLoader) create(ctx context.Context, d definition) error {
	l.rows = 0
	return l.persist(ctx, "make the table", func() error {
		if err := l.removeTemp(ctx); err != nil {
			return err
		}
		if err := l.exec(ctx, "USE "+sqltext.Name(l.into.Schema)); err != nil {
			return err
		}
		return l.exec(ctx, d.create)
	}, func() (bool, error) { return false, nil })
}

// insert writes a batch, once, and empties it.
func (l *TableLoader) insert(ctx context.Context, b *batch) error {
	if b.rows == 0 {
		return nil
	}
	err := l.persist(ctx, "write rows", func() error {
		// Texts arrive as the bytes of their column's character set, and stay these.
		if err := l.exec(ctx, "SET NAMES binary"); err != nil {
			return err
		}
		return l.exec(ctx, b.statement(l.temp), b.args...)
	}, func() (bool, error) {
		n, err := l.count(ctx)
		if err == nil && n != l.rows && n != l.rows+b.rows {
			err = errRows
		}
		return err == nil && n == l.rows+b.rows, err
	})
	if err != nil {
		return err
	}
	l.rows += b.rows
	clear(b.args)
	b.args, b.rows, b.bytes = b.args[:0], 0, 0
	return nil
}

func (l *TableLoader) count(ctx context.Context) (n int64, err error) {
	err = l.session.Conn.QueryRowContext(ctx, "SELECT COUNT(*) FROM "+l.temp.quoted()).Scan(&n)
	return n, err
}

// finish gives the table its name and its comment, in one statement that refuses a name that is
// taken.
func (l *TableLoader) finish(ctx context.Context, d definition) error {
	err := l.persist(ctx, "name the table", func() error {
		n, err := l.count(ctx)
		if err != nil {
			return err
		}
		if n != l.rows {
			return errRows
		}
		if err := l.exec(ctx, "SET NAMES utf8mb4"); err != nil {
			return err
		}
		return l.exec(ctx, "ALTER TABLE "+l.temp.quoted()+" COMMENT = "+sqltext.Text(d.comment)+", RENAME TO "+l.into.quoted())
	}, func() (bool, error) {
		there, _, err := l.look(ctx, l.temp)
		return err == nil && !there, err
	})
	var refused *mysql.MySQLError
	if errors.As(err, &refused) && refused.Number == 1050 {
		return l.exists()
	}
	return err
}
