package importer

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/reconnect"
	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/sqltext"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/hint"
)

// objectCreator creates the objects of the source server in the cluster.
type objectCreator struct {
	to     *reconnect.Session
	record *Record
	large  map[objectID]bool // tables whose secondary indexes are created after the rows are copied
	// failed holds the errors for the objects that the cluster has rejected.
	failed []string
}

// creationOrder lists the kinds so that an object depends only on its own kind or earlier ones.
var creationOrder = []Kind{KindSchema, KindTable, KindFunction, KindProcedure, KindView, KindEvent}

// prepare creates everything except triggers and accounts, which follow the rows. It finds all
// rejected definitions before a row is copied.
func (m *objectCreator) prepare(ctx context.Context, all []Object) error {
	if err := m.removeStale(ctx, all); err != nil {
		return err
	}
	for _, kind := range creationOrder {
		if err := m.createObjects(ctx, byKind(all, kind)); err != nil {
			return err
		}
		if len(m.failed) > 0 && (kind == KindSchema || kind == KindTable) {
			return rejected(m.failed, rejectedTablesHint)
		}
	}
	return m.tryTriggers(ctx, byKind(all, KindTrigger))
}

// removeStale drops all triggers of an earlier round, and its objects that no longer exist on the
// source server or are no longer selected.
func (m *objectCreator) removeStale(ctx context.Context, all []Object) error {
	keep := map[objectID]bool{}
	for _, o := range all {
		keep[o.id()] = o.Kind != KindTrigger
	}
	var stale []objectID
	for p := range m.record.created {
		if !keep[p] {
			stale = append(stale, p)
		}
	}
	return m.removeAll(ctx, stale)
}

// removeAll removes objects, schemas last.
func (m *objectCreator) removeAll(ctx context.Context, all []objectID) error {
	slices.SortFunc(all, func(a, b objectID) int {
		return slices.Index(creationOrder, b.kind) - slices.Index(creationOrder, a.kind)
	})
	for _, p := range all {
		if err := m.remove(ctx, p); err != nil {
			return err
		}
	}
	return nil
}

// remove drops an object, except a schema that contains objects which no import has created.
func (m *objectCreator) remove(ctx context.Context, p objectID) error {
	return m.to.Retry(ctx, fmt.Sprintf("remove %s %s.%s", p.kind, p.schema, p.name), func(conn *sql.Conn) error {
		if p.kind == KindSchema {
			others, err := list(ctx, conn,
				"SELECT table_name FROM information_schema.tables WHERE table_schema = ? UNION SELECT routine_name FROM information_schema.routines WHERE routine_schema = ? UNION SELECT event_name FROM information_schema.events WHERE event_schema = ?",
				p.name, p.name, p.name)
			if err != nil {
				return err
			}
			if len(others) > 0 {
				return m.record.forget(ctx, conn, p)
			}
		}
		if _, err := conn.ExecContext(ctx, p.drop()); err != nil && !wire.HasCode(err, errUnknownSchema) {
			return err
		}
		return m.record.forget(ctx, conn, p)
	})
}

// createObjects creates objects of one kind, and adds those that are rejected to m.failed.
func (m *objectCreator) createObjects(ctx context.Context, objects []Object) error {
	failed, err := createAll(ctx, objects, m.create)
	m.failed = append(m.failed, failed...)
	return err
}

// createAll returns the errors for the objects that the server rejects. It retries rejected objects
// as long as others succeed, because views can depend on each other.
func createAll(ctx context.Context, objects []Object, create func(context.Context, Object) error) (failed []string, err error) {
	for {
		var left []Object
		for _, o := range objects {
			err := create(ctx, o)
			if err != nil && (ctx.Err() != nil || isTransient(err)) {
				return nil, err
			}
			if err != nil {
				left, failed = append(left, o), append(failed, err.Error())
			}
		}
		if len(left) == 0 || len(left) == len(objects) {
			return failed, nil
		}
		objects, failed = left, nil
	}
}

// create creates an object, unless an earlier round has already created it.
func (m *objectCreator) create(ctx context.Context, o Object) error {
	sum, p := o.checksum(), o.id()
	if m.record.created[p] == sum || m.record.created[p] == withoutIndexes+sum {
		return nil
	}
	if m.large[p] {
		var later []string
		if o.Text, later = splitIndexes(o.Text); len(later) > 0 {
			sum = withoutIndexes + sum
		}
	}
	err := m.to.Retry(ctx, "create "+o.String(), func(conn *sql.Conn) error {
		if o.Kind == KindSchema {
			return m.createSchema(ctx, conn, o, sum)
		}
		if err := m.record.put(ctx, conn, p, ""); err != nil {
			return err
		}
		if err := replace(ctx, conn, o); err != nil {
			return m.handleRejection(ctx, conn, p, err)
		}
		return m.record.put(ctx, conn, p, sum)
	})
	if err != nil && !isTransient(err) {
		m.to.Close() // the session may still have the object's settings
	}
	return err
}

// handleRejection returns the error for a rejected object and removes the object from the record,
// so that a later object of that name is not attributed to the import.
func (m *objectCreator) handleRejection(ctx context.Context, conn *sql.Conn, p objectID, err error) error {
	if isTransient(err) {
		return err
	}
	return errors.Join(err, m.record.forget(ctx, conn, p))
}

// createSchema creates a schema. It does not record a schema that already existed, because the
// import must not remove it.
func (m *objectCreator) createSchema(ctx context.Context, conn *sql.Conn, o Object, sum string) error {
	if _, known := m.record.created[o.id()]; !known {
		there, err := list(ctx, conn, "SELECT schema_name FROM information_schema.schemata WHERE schema_name = ?", o.Name)
		if err != nil || len(there) > 0 {
			return err
		}
	}
	if err := m.record.put(ctx, conn, o.id(), ""); err != nil {
		return err
	}
	if _, err := conn.ExecContext(ctx, o.Text); err != nil {
		return err
	}
	return m.record.put(ctx, conn, o.id(), sum)
}

// replace drops an object and creates it with the session settings that it had on the source server.
func replace(ctx context.Context, conn *sql.Conn, o Object) error {
	text := o.Text
	switch o.Kind {
	case KindTable:
		text = o.withoutLocations()
	case KindEvent:
		text = o.withoutNotPreserve().disabled()
	}
	settings := []string{
		o.id().drop(), "USE " + sqltext.Name(o.Schema), "SET SESSION time_zone = " + sqltext.Text(cmp.Or(o.Zone, "+00:00")),
		"SET SESSION sql_mode = " + sqltext.Text(modesOf(o)),
	}
	if o.Client != "" {
		settings = append(settings, "SET SESSION character_set_client = "+o.Client, "SET SESSION collation_connection = "+o.Collation)
	}
	if o.SchemaCollation != "" {
		settings = append(settings, "SET SESSION collation_database = "+o.SchemaCollation)
	}
	for _, q := range append(settings, text, "SET NAMES utf8mb4", clusterSession) {
		if _, err := conn.ExecContext(ctx, rewrite.Dumped(q, o.lexerMode())); err != nil && !wire.HasCode(err, errEventExpired...) {
			return err
		}
	}
	return nil
}

// errEventExpired are the errors for an event whose time has passed.
var errEventExpired = []uint16{1544, 1588, 1589}

// modesOf returns the SQL mode in which to create an object. A table does not store one.
func modesOf(o Object) string {
	if o.Kind == KindTable {
		return permissiveSQLMode
	}
	return withoutRemovedModes("sql_mode", o.Mode)
}

// tryTriggers finds the triggers that the cluster rejects. None may exist while rows are copied.
func (m *objectCreator) tryTriggers(ctx context.Context, triggers []Object) error {
	if err := m.createObjects(ctx, triggers); err != nil {
		return err
	}
	for _, t := range triggers {
		if err := m.remove(ctx, t.id()); err != nil {
			return err
		}
	}
	return nil
}

// advanceCounters sets the tables' AUTO_INCREMENT values to those of the source server. A table
// created in an earlier round has an older value, and copying the rows does not account for deleted
// rows.
func (m *objectCreator) advanceCounters(ctx context.Context, tables []Object) error {
	for _, t := range tables {
		next := t.autoIncrement().At(2).Text
		if next == "" {
			continue
		}
		err := m.to.Retry(ctx, "set the AUTO_INCREMENT value of "+t.String(), func(conn *sql.Conn) error {
			shown, err := firstRow(ctx, conn, "SHOW CREATE TABLE "+t.quoted())
			if err == nil && (Object{Text: shown["create table"]}).autoIncrement().At(2).Text != next {
				_, err = conn.ExecContext(ctx, "ALTER TABLE "+t.quoted()+" AUTO_INCREMENT = "+next)
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// existing returns the objects whose names are already in use in the cluster.
func (m *objectCreator) existing(ctx context.Context, all []Object) (taken []string, err error) {
	err = m.to.Retry(ctx, "list the objects of the cluster", func(conn *sql.Conn) (err error) {
		taken, _, err = m.record.foreign(ctx, conn, all)
		return err
	})
	return taken, err
}

const (
	rejectedTablesHint  = "alter them on the source server, or --exclude them"
	rejectedObjectsHint = "change or drop them on the source server, or continue without them: --accept " + AcceptLeftOut
)

func rejected(failed []string, remedy string) error {
	return hint.Add(errors.New("the cluster rejects definitions of the source server:\n  "+strings.Join(failed, "\n  ")), remedy)
}
