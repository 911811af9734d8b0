package restore

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/mysql/catalog"
	"github.com/phxsql/phxsql/internal/mysql/mysqld"
	"github.com/phxsql/phxsql/internal/mysql/reconnect"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// DatabaseLoader restores a database into a running cluster, to which it connects as an ordinary
// client. The database must be absent or empty. The tables are first loaded and verified under
// temporary names, complete with their AUTO_INCREMENT counters, foreign keys and triggers. One
// RENAME TABLE then gives all tables their final names. Routines, views and scheduled events are
// created last.
type DatabaseLoader struct {
	*staging
	// KeepReferences keeps the foreign keys, views and stored programs that connect a database with live
	// data, although it is restored under another name.
	KeepReferences bool

	into    string
	created bool // this loader has created the database
}

// DatabaseResult counts the restored objects.
type DatabaseResult struct {
	Rows                                         int64
	Tables, Triggers, Routines, Libraries, Views int
	// Events lists the scheduled events, which are restored in a disabled state.
	Events []table.Name
	// Warnings describes what was omitted or adapted, and what connects the database with others.
	Warnings []string
}

// NewDatabaseLoader returns a loader that uses the given account. It does not connect yet.
func NewDatabaseLoader(cluster *mysql.Config, into string) (*DatabaseLoader, error) {
	s, err := newStaging(cluster, table.Name{Schema: into})
	if err != nil {
		return nil, err
	}
	return &DatabaseLoader{staging: s, into: into}, nil
}

// Check returns an error if the target database is not empty, or if the account cannot create
// tables in it. It lets the caller fail before the restore begins.
func (l *DatabaseLoader) Check(ctx context.Context) error {
	defer l.session.Close() // close the session, which would otherwise stay idle for a long time
	if err := l.session.Open(ctx, 0); err != nil {
		return err
	}
	if err := l.prepare(ctx); err != nil {
		return err
	}
	return errors.Join(l.probe(ctx), l.abandon(ctx))
}

// prepare ensures that the database exists and is empty.
func (l *DatabaseLoader) prepare(ctx context.Context) error {
	collation, err := catalog.SchemaCollation(ctx, l.session.Conn, l.into)
	if err != nil {
		return err
	}
	if collation == "" {
		l.created = true
		return l.exec(ctx, "CREATE DATABASE "+sqltext.Name(l.into))
	}
	if err := l.remove(ctx); err != nil {
		return err
	}
	return l.requireEmpty(ctx)
}

var errNotEmpty = errors.New("the database is not empty")

func (l *DatabaseLoader) requireEmpty(ctx context.Context) error {
	found, err := catalog.List(ctx, l.session.Conn, catalog.Scope{Schema: l.into}, catalog.Contents...)
	if len(found) > 0 {
		return hint.Add(fmt.Errorf("%w: the cluster has the %v", errNotEmpty, found[0].ID), "nothing was changed; choose another name with --into")
	}
	return err
}

// abandon cleans up after a restore that will not be completed. It drops the tables that were
// loaded under temporary names. It also drops the database, if this loader created it and it is now
// empty.
func (l *DatabaseLoader) abandon(ctx context.Context) error {
	if err := l.remove(ctx); err != nil || !l.created {
		return err
	}
	err := l.requireEmpty(ctx)
	if err == nil {
		err = l.exec(ctx, "DROP DATABASE IF EXISTS "+sqltext.Name(l.into))
	}
	if err != nil && !errors.Is(err, errNotEmpty) {
		return err
	}
	l.created = false
	return nil
}

// Copy copies a database from the temporary server that holds the restored backup into the cluster.
// If Copy fails before the tables get their final names, it removes what it has created. If it
// fails later, it keeps the tables, because clients may have written to them; the error then lists
// the missing objects.
func (l *DatabaseLoader) Copy(ctx context.Context, server *mysqld.Server, from string, onProgress func(Progress)) (DatabaseResult, error) {
	source, err := openSource(ctx, server)
	if err != nil {
		return DatabaseResult{}, err
	}
	defer source.close()
	d, err := l.read(ctx, source, from)
	if err != nil {
		return DatabaseResult{}, err
	}
	if err := l.copyTables(ctx, source, d, onProgress); err != nil {
		return DatabaseResult{}, errors.Join(err, l.cleanUp(ctx, l.abandon))
	}
	if err = l.createAll(ctx, d.objects, d.collation); err != nil {
		err = hint.Add(fmt.Errorf("the tables of %s are restored, but these objects are missing:\n%w", l.into, err),
			"create them manually, or drop the database and repeat the restore")
	}
	res := d.result()
	if err == nil {
		err = l.session.Retry(ctx, "examine the restored database", func(*sql.Conn) (err error) {
			res, err = l.examine(ctx, d.result())
			return err
		})
	}
	return res, errors.Join(err, l.cleanUp(ctx, l.remove))
}

func (l *DatabaseLoader) copyTables(ctx context.Context, source *tableSource, d *database, onProgress func(Progress)) error {
	err := l.session.Retry(ctx, "create database "+l.into, func(*sql.Conn) error {
		if err := l.prepare(ctx); err != nil {
			return err
		}
		return l.exec(ctx, l.setCollation(d.collation))
	})
	if err != nil {
		return err
	}
	if err := l.load(ctx, source, d.tables, onProgress); err != nil {
		return err
	}
	for _, trigger := range d.triggers {
		if err := trigger.omitIfInvalid(l.create(ctx, trigger, d.collation)); err != nil {
			return err
		}
	}
	return l.publish(ctx, d.tables)
}

func (l *DatabaseLoader) setCollation(collation string) string {
	return "ALTER DATABASE " + sqltext.Name(l.into) + " COLLATE " + sqltext.Name(collation)
}

// createAll creates the objects, and continues with the others if the server rejects one. It stops
// early only if it is interrupted or the cluster is unreachable.
func (l *DatabaseLoader) createAll(ctx context.Context, objects []*object, collation string) error {
	failures := map[*object]error{}
	rejected, err := catalog.CreateAll(objects, func(o *object) error {
		failures[o] = l.create(ctx, o, collation)
		return failures[o]
	}, func(err error) bool { return !errors.Is(err, catalog.ErrUnrepresentable) && reconnect.IsTransient(err) })
	if err != nil {
		return errors.Join(append(rejected, err, errors.New("later objects were not attempted"))...)
	}
	for _, o := range objects {
		err = errors.Join(err, o.omitIfInvalid(failures[o]))
	}
	return err
}

// omitIfInvalid omits a view or trigger that cannot be created because something that it refers to
// does not exist. MySQL keeps such objects, but has no statement that creates them. Other errors are
// returned.
func (o *object) omitIfInvalid(err error) error {
	invalid := wire.HasCode(err, wire.CodeUnknownDatabase, wire.CodeUnknownColumn, wire.CodeNoSuchTable, wire.CodeNoSuchKey,
		wire.CodeNoSuchRoutine, wire.CodeArgumentCount, wire.CodeInvalidView, wire.CodeNoSuchDefiner, wire.CodeFunctionNameCollision)
	if (o.Kind == catalog.View && invalid) || (o.Kind == catalog.Trigger && wire.HasCode(err, wire.CodeUnknownColumn)) {
		o.omitted = fmt.Sprintf("it is invalid (%q)", err)
		return nil
	}
	return err
}

// create creates a view or stored program with its original session settings, such as sql_mode. The
// last argument is the database's collation.
//
// MySQL records in each stored program the collation that the database had when the program was
// created. If the original program recorded a different collation, this method temporarily switches
// the database to that collation with ALTER DATABASE.
func (l *DatabaseLoader) create(ctx context.Context, o *object, collation string) (err error) {
	what := "create " + o.String()
	if o.omitted != "" {
		return nil
	}
	if o.unusable != nil {
		return fmt.Errorf("%s: %w", what, o.unusable)
	}
	statements := append(o.Statements(), clusterSession)
	if o.SchemaCollation != "" && o.SchemaCollation != collation {
		statements = slices.Insert(statements, 0, l.setCollation(o.SchemaCollation))
		defer func() {
			err = errors.Join(err, l.session.Retry(ctx, what, func(*sql.Conn) error { return l.exec(ctx, l.setCollation(collation)) }))
		}()
	}
	err = l.once(ctx, what, func() error {
		if err := l.exec(ctx, statements...); err != nil || o.Kind == catalog.Event {
			return err // skip the check below for a scheduled event, because the server discards an event whose schedule has ended
		}
		_, err := table.ShowCreate(ctx, l.session.Conn, string(o.Kind)+" "+o.Qualified().Quoted()) // verify that the object exists under the expected name
		return err
	}, func() (bool, error) {
		found, err := catalog.List(ctx, l.session.Conn, catalog.Scope{Schema: l.into}, o.Kind)
		return slices.ContainsFunc(found, func(e catalog.Entry) bool { return e.Name == o.Name }), err
	})
	if err != nil {
		l.session.Close() // close the session, which may still have the object's session settings
	}
	return err
}
