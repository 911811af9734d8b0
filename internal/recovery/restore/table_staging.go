package restore

import (
	"context"
	"crypto/sha256"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/mysql/catalog"
	"github.com/phxsql/phxsql/internal/mysql/endpoint"
	"github.com/phxsql/phxsql/internal/mysql/reconnect"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// staging builds tables in a running cluster under temporary names, and then renames them all at
// once. The work continues after a failover.
//
// An interrupted restore can leave these staged tables behind, and a later restore must drop them
// without touching a user's tables. A restore therefore first creates an empty marker table,
// phxsql_restoring_HASH, with a special comment. The staged tables are named
// phxsql_restoring_HASH_0, and so on, and are dropped only if that marker table exists.
type staging struct {
	marker  table.Name
	db      *sql.DB
	session *reconnect.Session

	acceptsMissingRows bool
}

const (
	// markerComment is the table comment that identifies a restore's marker table; see the type
	// staging. Older releases had no separate marker table, and put this comment on the table that
	// was being loaded.
	markerComment  = "phxsql restore: not complete"
	cleanUpTimeout = 2 * time.Minute
	// clusterSession holds the session settings for writing to the cluster. It disables foreign key
	// checks, because tables are loaded in no particular order, and accepts keys to nonunique columns.
	clusterSession = table.Settings + ", autocommit = 1, completion_type = 'NO_CHAIN', foreign_key_checks = OFF, max_execution_time = 0, " +
		"restrict_fk_on_non_standard_key = OFF, explicit_defaults_for_timestamp = ON, show_gipk_in_create_table_and_information_schema = ON"
)

// newStaging returns the staging area for a table, or for a database if into.Name is empty.
func newStaging(cluster *mysql.Config, into table.Name) (*staging, error) {
	c := cluster.Clone()
	c.MaxAllowedPacket = 0 // use the server's limit
	c.InterpolateParams, c.ParseTime = false, false
	db, err := endpoint.Open(c)
	if err != nil {
		return nil, err
	}
	sum := sha256.Sum256([]byte(into.Name))
	s := &staging{marker: table.Name{Schema: into.Schema, Name: fmt.Sprintf("phxsql_restoring_%x", sum[:8])}, db: db}
	s.session = reconnect.New(reconnect.Options{
		DB: s.db, Prepare: clusterSession,
		Lock: fmt.Sprintf("phxsql restore %x", sha256.Sum256([]byte(strings.ToLower(into.String()))))[:60],
		Busy: hint.Add(fmt.Errorf("another restore into %s is in progress", strings.TrimSuffix(into.String(), ".")),
			"wait for it to finish, or choose another name"),
		IsPermanent: func(err error) bool {
			permanent := []error{errRowCount, errForeignMarker, errNotEmpty, ErrReaders, table.ErrInexact, table.ErrOriginal}
			return slices.ContainsFunc(permanent, func(e error) bool { return errors.Is(err, e) })
		},
	})
	return s, nil
}

// Close closes the connections to the cluster.
func (s *staging) Close() error {
	s.session.Close()
	return s.db.Close()
}

// name returns the temporary name of the nth table.
func (s *staging) name(n int) table.Name {
	return table.Name{Schema: s.marker.Schema, Name: s.marker.Name + "_" + strconv.Itoa(n)}
}

func (s *staging) exec(ctx context.Context, statements ...string) error {
	return table.Exec(ctx, s.session.Conn, statements...)
}

// once makes f take effect exactly once, retrying it across failovers. If only the server's
// response is lost, f returns an error although it has taken effect. Before each retry, this method
// therefore calls the second callback, which reports whether f has already taken effect.
func (s *staging) once(ctx context.Context, what string, f func() error, done func() (bool, error)) error {
	tried := false
	return s.session.Retry(ctx, what, func(*sql.Conn) error {
		if tried {
			if finished, err := done(); finished || err != nil {
				return err
			}
		}
		tried = true
		return f()
	})
}

// claim removes the tables that an earlier restore has left behind, and creates the marker table.
func (s *staging) claim(ctx context.Context) error {
	if err := s.remove(ctx); err != nil {
		return err
	}
	return s.exec(ctx, "CREATE TABLE "+s.marker.Quoted()+" (id INT PRIMARY KEY) COMMENT = "+sqltext.Text(markerComment))
}

// probe tests whether the account has the privileges that a restore needs. It creates, changes and
// drops the marker table. It also fails if publish would fail because of CDC tools.
func (s *staging) probe(ctx context.Context) error {
	if err := s.checkReaders(ctx); err != nil {
		return err
	}
	if err := s.claim(ctx); err != nil {
		return fmt.Errorf("create a test table in %s: %w", s.marker.Schema, err)
	}
	marker := s.marker.Quoted()
	err := s.exec(ctx, "INSERT INTO "+marker+" SELECT COUNT(id) FROM "+marker, "ALTER TABLE "+marker+" ALTER id SET DEFAULT 1")
	if err != nil {
		err = fmt.Errorf("write a test table in %s: %w", s.marker.Schema, err)
	}
	return errors.Join(err, s.remove(ctx))
}

var errForeignMarker = errors.New("it was not created by a restore")

// remove drops the staged tables and the marker.
func (s *staging) remove(ctx context.Context) error {
	status, err := catalog.StatusOf(ctx, s.session.Conn, s.marker)
	if err != nil || !status.Exists() {
		return err
	}
	if status.Comment != markerComment {
		return hint.Add(fmt.Errorf("remove table %v: %w", s.marker, errForeignMarker), "rename it, or restore under another name")
	}
	tables, err := catalog.List(ctx, s.session.Conn, catalog.Scope{Schema: s.marker.Schema}, catalog.Table)
	if err != nil {
		return err
	}
	names := []string{s.marker.Quoted()}
	for _, t := range tables {
		if strings.HasPrefix(t.Name, s.marker.Name+"_") {
			names = append(names, t.Qualified().Quoted())
		}
	}
	return s.exec(ctx, "DROP TABLE "+strings.Join(names, ", "))
}

// cleanUp runs the given removal function on a new connection, even if ctx has been canceled.
func (s *staging) cleanUp(ctx context.Context, remove func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanUpTimeout)
	defer cancel()
	s.session.Close() // the old connection may be in the middle of a statement
	if err := s.session.Retry(ctx, "clean up", func(*sql.Conn) error { return remove(ctx) }); err != nil {
		return hint.Add(fmt.Errorf("the tables %v* may remain in the cluster: %w", s.marker, err), "drop them, or repeat the restore, which removes them")
	}
	return nil
}

// publish renames the staged tables to their final names in one atomic statement. That statement
// fails if a table with one of the final names already exists.
func (s *staging) publish(ctx context.Context, tables []*tableCopy) error {
	if len(tables) == 0 {
		return nil
	}
	// A tool can have begun to read while the rows were loaded.
	if err := s.session.Retry(ctx, "publish the restored tables", func(*sql.Conn) error { return s.checkReaders(ctx) }); err != nil {
		return err
	}
	var renames []string
	for _, t := range tables {
		renames = append(renames, t.staged.Quoted()+" TO "+t.final.Quoted())
	}
	// Work around a defect of MySQL 8.4: if a child table gets its final name before its parent
	// table does, the server does not enforce the foreign key until the next restart. Renaming each
	// child table once more, to its temporary name and back, makes the server load the foreign
	// keys.
	for _, t := range tables {
		if strings.Contains(t.create, " FOREIGN KEY ") {
			renames = append(renames, t.final.Quoted()+" TO "+t.staged.Quoted(), t.staged.Quoted()+" TO "+t.final.Quoted())
		}
	}
	return s.once(ctx, "rename the restored tables", func() error { return s.exec(ctx, "RENAME TABLE "+strings.Join(renames, ", ")) }, func() (bool, error) {
		staged, stagedErr := catalog.StatusOf(ctx, s.session.Conn, tables[0].staged)
		final, finalErr := catalog.StatusOf(ctx, s.session.Conn, tables[0].final)
		return !staged.Exists() && final.Exists(), errors.Join(stagedErr, finalErr)
	})
}
