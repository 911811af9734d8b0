package importer

import (
	"context"
	"database/sql"
	"errors"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/catalog"
	"github.com/phxsql/phxsql/internal/mysql/reconnect"
	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// objectCreator creates the objects of the source server in the cluster.
type objectCreator struct {
	to     *reconnect.Session
	record *Record
	large  map[catalog.ID]bool // tables whose secondary indexes are created after the rows are copied
	// failed holds the errors for the objects that the cluster has rejected.
	failed []string
}

// creationOrder lists the kinds of objects in the order of their creation. An object depends only
// on objects of the same kind or of an earlier kind.
var creationOrder = []catalog.Kind{catalog.Schema, catalog.Table, catalog.Library, catalog.Function, catalog.Procedure, catalog.View, catalog.Event}

// prepare creates all objects that must exist before the rows are copied. Triggers and accounts are
// created after the rows, unless a view needs the accounts. However, prepare briefly creates each
// trigger, so that a definition that the cluster rejects is found before the first row is copied.
func (m *objectCreator) prepare(ctx context.Context, all []Object) error {
	if err := m.removeStale(ctx, all); err != nil {
		return err
	}
	for _, kind := range creationOrder {
		var err error
		if kind == catalog.View {
			err = m.createViews(ctx, all)
		} else {
			err = m.createObjects(ctx, byKind(all, kind))
		}
		if err != nil {
			return err
		}
		if len(m.failed) > 0 && (kind == catalog.Schema || kind == catalog.Table) {
			return rejected(m.failed, rejectedTablesHint)
		}
	}
	return m.tryTriggers(ctx, byKind(all, catalog.Trigger))
}

// createViews creates the views. CREATE VIEW fails if the view uses a function or another view
// whose definer does not exist yet or lacks a privilege. After a failure, createViews therefore
// creates the accounts and tries again.
func (m *objectCreator) createViews(ctx context.Context, all []Object) error {
	views, earlier := byKind(all, catalog.View), m.failed
	failed, err := createAll(ctx, views, m.create)
	for before := len(views) + 1; err == nil && len(failed) > 0 && len(failed) < before; {
		// Update the accounts on every iteration. Privileges on a view can be granted only after
		// the view exists, and the previous iteration may have created more views.
		if _, err = m.accounts(ctx, byKind(all, kindAccount)); err == nil {
			before = len(failed)
			failed, err = createAll(ctx, views, m.create)
		}
	}
	// Discard the errors for accounts that could not be created here. copier.finish creates the
	// accounts again, and reports the errors that remain.
	m.failed = slices.Concat(earlier, failed)
	return err
}

// removeStale cleans up after an earlier attempt at the copy. It drops all triggers that the
// attempt created. It drops the attempt's other objects only if the source server no longer has
// them, or the filter no longer selects them.
func (m *objectCreator) removeStale(ctx context.Context, all []Object) error {
	keep := map[catalog.ID]bool{}
	for _, o := range all {
		keep[o.ID] = o.Kind != catalog.Trigger
	}
	var stale []catalog.ID
	for p := range m.record.created {
		if !keep[p] {
			stale = append(stale, p)
		}
	}
	return m.removeAll(ctx, stale)
}

// removeAll removes objects, schemas last.
func (m *objectCreator) removeAll(ctx context.Context, all []catalog.ID) error {
	slices.SortFunc(all, func(a, b catalog.ID) int {
		return slices.Index(creationOrder, b.Kind) - slices.Index(creationOrder, a.Kind)
	})
	for _, p := range all {
		if err := m.remove(ctx, p); err != nil {
			return err
		}
	}
	return nil
}

// remove drops an object. A schema is kept if it contains objects that were not created by an
// import.
func (m *objectCreator) remove(ctx context.Context, p catalog.ID) error {
	return m.to.Retry(ctx, "remove "+p.String(), func(conn *sql.Conn) error {
		if p.Kind == catalog.Schema {
			others, err := catalog.List(ctx, conn, catalog.Scope{Schema: p.Name}, catalog.Contents...)
			if err != nil {
				return err
			}
			if len(others) > 0 {
				return m.record.forget(ctx, conn, p)
			}
		}
		if _, err := conn.ExecContext(ctx, dropStatement(p)); err != nil && !wire.HasCode(err, wire.CodeUnknownDatabase) {
			return err
		}
		return m.record.forget(ctx, conn, p)
	})
}

// createObjects creates objects of one kind, and adds those that are rejected to m.failed.
func (m *objectCreator) createObjects(ctx context.Context, objects []Object) error {
	failed, err := createAll(ctx, objects, m.create)
	for _, rejection := range failed {
		if !slices.Contains(m.failed, rejection) { // triggers are created twice; see tryTriggers
			m.failed = append(m.failed, rejection)
		}
	}
	return err
}

// createAll creates objects, and returns the errors for those that the server rejects.
func createAll(ctx context.Context, objects []Object, create func(context.Context, Object) error) (failed []string, err error) {
	errs, err := catalog.CreateAll(objects, func(o Object) error { return create(ctx, o) },
		func(err error) bool { return ctx.Err() != nil || isTransient(err) })
	for _, rejection := range errs {
		failed = append(failed, rejection.Error())
	}
	return failed, err
}

// create creates an object, unless an earlier attempt at the copy has already created it.
func (m *objectCreator) create(ctx context.Context, o Object) error {
	sum, p := checksum(o), o.ID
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
		if o.Kind == catalog.Schema {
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
		m.to.Close() // discard the session, which may still have the object's session settings
	}
	return err
}

// handleRejection returns the error for an object that the cluster rejected. It also removes the
// object from the list of objects that the import has created (Record.created). Otherwise, an
// object that is created later under the same name would appear to belong to the import.
func (m *objectCreator) handleRejection(ctx context.Context, conn *sql.Conn, p catalog.ID, err error) error {
	if isTransient(err) {
		return err
	}
	return errors.Join(err, m.record.forget(ctx, conn, p))
}

// createSchema creates a schema. A schema that existed before the import is not entered in the
// import's Record, so that removing the import never drops it. If an earlier attempt at the copy
// has created the schema, createSchema updates its default character set and collation to match the
// source.
func (m *objectCreator) createSchema(ctx context.Context, conn *sql.Conn, o Object, sum string) error {
	statements := []string{o.Text}
	if _, known := m.record.created[o.ID]; known {
		statements = append(statements, "ALTER DATABASE "+strings.TrimPrefix(o.Text, createSchemaPrefix))
	} else {
		collation, err := catalog.SchemaCollation(ctx, conn, o.Name)
		if err != nil || collation != "" {
			return err
		}
	}
	if err := m.record.put(ctx, conn, o.ID, ""); err != nil {
		return err
	}
	if err := table.Exec(ctx, conn, statements...); err != nil {
		return err
	}
	return m.record.put(ctx, conn, o.ID, sum)
}

// replace drops an object, and creates it again. It uses the session settings with which the object
// was defined on the source server, such as sql_mode and the character set.
func replace(ctx context.Context, conn *sql.Conn, o Object) error {
	if o.Kind == catalog.Table {
		o.Text = rewrite.WithoutLocations(o.Text, sqltext.Mode{})
		o.Text = rewrite.WithoutColumnCompression(o.Text, sqltext.Mode{})
	}
	o.SQLMode = withoutRemovedModes("sql_mode", o.SQLMode)
	var extra []string
	if o.SchemaCollation != "" {
		extra = append(extra, "SET SESSION collation_database = "+o.SchemaCollation)
	}
	for _, q := range slices.Concat([]string{o.Drop()}, o.Statements(extra...), []string{clusterSession}) {
		if _, err := conn.ExecContext(ctx, rewrite.AsDumpStatement(q, o.Mode())); err != nil && !catalog.IsExpired(err) {
			return err
		}
	}
	return nil
}

// tryTriggers creates the triggers to find out which ones the cluster rejects, and then drops them
// again, because no trigger may exist while rows are copied.
func (m *objectCreator) tryTriggers(ctx context.Context, triggers []Object) error {
	if err := m.createObjects(ctx, triggers); err != nil {
		return err
	}
	for _, t := range triggers {
		if err := m.remove(ctx, t.ID); err != nil {
			return err
		}
	}
	return nil
}

// advanceCounters copies each table's AUTO_INCREMENT value from the source server. The cluster's
// value can be too low in two cases: the table was created from an earlier snapshot of the source,
// or the rows with the highest IDs were deleted on the source.
func (m *objectCreator) advanceCounters(ctx context.Context, tables []Object) error {
	for _, t := range tables {
		next := ddl.ParseShownTable(t.Text).NextID
		if next == "" {
			continue
		}
		err := m.to.Retry(ctx, "set the AUTO_INCREMENT value of "+t.String(), func(conn *sql.Conn) error {
			shown, err := table.FirstRecord(ctx, conn, "SHOW CREATE TABLE "+t.Qualified().Quoted())
			if err == nil && ddl.ParseShownTable(shown["create table"]).NextID != next {
				_, err = conn.ExecContext(ctx, "ALTER TABLE "+t.Qualified().Quoted()+" AUTO_INCREMENT = "+next)
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// existing returns the source objects whose names are already in use in the cluster.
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
