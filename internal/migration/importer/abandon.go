package importer

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/phxsql/phxsql/internal/migration/acl"
	"github.com/phxsql/phxsql/internal/mysql/catalog"
	"github.com/phxsql/phxsql/internal/mysql/reconnect"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// After an abort, the cluster's ports lead to its own copy, where an application's write would be
// lost. The copy's databases therefore become READ ONLY, which binds every account. The imported
// accounts are locked too. That keeps them from reading old data, and from writing while the next
// import copies into these databases.

// abandonedView returns the names of the databases that an abort has made read-only, as a JSON
// array. It is a view because an abort has no master, and can only add DDL to the log.
const abandonedView = RecordSchema + ".abandoned"

// Abandon returns the statements that close the copy on a member's server. If they are
// interrupted, another call returns those that remain.
func Abandon(ctx context.Context, server table.Queryer) ([]string, error) {
	r, err := readRecord(ctx, server)
	if err != nil {
		return nil, err
	}
	open, err := r.writableCopies(ctx, server)
	if err != nil {
		return nil, err
	}
	im, err := ReadImported(ctx, server)
	if err != nil {
		return nil, err
	}
	statements, err := acl.LockImported(ctx, acl.Job{Cluster: server, ID: im.ID, Copied: im.Accounts})
	if err != nil || len(open) == 0 {
		return statements, err
	}
	closed, err := AbandonedDatabases(ctx, server)
	if err != nil {
		return nil, err
	}
	names, err := json.Marshal(append(closed, open...))
	statements = append(statements, "CREATE DATABASE IF NOT EXISTS "+RecordSchema,
		fmt.Sprintf("CREATE OR REPLACE DEFINER = root@localhost SQL SECURITY INVOKER VIEW %s AS SELECT 0x%X AS names", abandonedView, names))
	for _, name := range open {
		statements = append(statements, "ALTER DATABASE "+sqltext.Name(name)+" READ ONLY = 1")
	}
	return statements, err
}

// writableCopies returns the databases that the import has created or put an object into, except
// those that are read-only. Without a record, all data is from the source.
func (r *Record) writableCopies(ctx context.Context, server table.Queryer) ([]string, error) {
	schemas, err := catalog.Schemas(ctx, server, migrated)
	if err != nil {
		return nil, err
	}
	readOnly, err := readOnlyDatabases(ctx, server)
	if err != nil {
		return nil, err
	}
	imported := map[string]bool{}
	if r != nil {
		if imported, err = r.databases(ctx, server); err != nil {
			return nil, err
		}
	}
	var names []string
	for _, s := range schemas {
		if (r == nil || imported[s.Name]) && !slices.Contains(readOnly, s.Name) {
			names = append(names, s.Name)
		}
	}
	return names, nil
}

// databases returns the databases in which the copy or replicated DDL has created something.
func (r *Record) databases(ctx context.Context, server table.Queryer) (map[string]bool, error) {
	objects, _, err := r.changes(ctx, server)
	objects = slices.DeleteFunc(objects, func(p catalog.ID) bool { return r.Kept == nil || slices.Contains(r.Kept, keptKey(p)) })
	for p := range r.created {
		objects = append(objects, p)
	}
	names := map[string]bool{}
	for _, p := range objects {
		if p.Kind == catalog.Schema {
			names[p.Name] = true
		} else if p.Kind != kindAccount {
			names[p.Schema] = true
		}
	}
	return names, err
}

func readOnlyDatabases(ctx context.Context, server table.Queryer) ([]string, error) {
	names, err := table.Values[string](ctx, server, "SELECT schema_name FROM information_schema.schemata_extensions WHERE options LIKE '%READ ONLY=1%'")
	if err != nil {
		return nil, fmt.Errorf("list the read-only databases: %w", err)
	}
	return names, nil
}

// AbandonedDatabases returns the databases that are read-only because of an abort.
func AbandonedDatabases(ctx context.Context, server table.Queryer) ([]string, error) {
	rows, err := table.Strings(ctx, server, "SELECT names FROM "+abandonedView)
	if wire.HasCode(err, wire.CodeNoSuchTable, wire.CodeUnknownDatabase) {
		return nil, nil
	}
	var names []string
	if err == nil && len(rows) > 0 {
		err = json.Unmarshal([]byte(rows[0][0]), &names)
	}
	if err != nil {
		return nil, fmt.Errorf("list the databases of the aborted import: %w", err)
	}
	readOnly, err := readOnlyDatabases(ctx, server)
	return slices.DeleteFunc(names, func(name string) bool { return !slices.Contains(readOnly, name) }), err
}

// reopenDatabases makes the databases of an aborted import writable. Its accounts stay locked until
// they are copied again, or the record is removed.
func reopenDatabases(ctx context.Context, s *reconnect.Session) error {
	return s.Retry(ctx, "make the databases of the aborted import writable", func(conn *sql.Conn) error {
		names, err := AbandonedDatabases(ctx, conn)
		if err != nil || len(names) == 0 {
			return err
		}
		var statements []string
		for _, name := range names {
			statements = append(statements, "ALTER DATABASE "+sqltext.Name(name)+" READ ONLY = 0")
		}
		return table.Exec(ctx, conn, append(statements, "DROP VIEW IF EXISTS "+abandonedView)...)
	})
}

// Reopen undoes Abandon, for an import that continues without a copy.
func Reopen(ctx context.Context, c *Cluster) error {
	s := c.session("0")
	defer s.Close()
	if err := reopenDatabases(ctx, s); err != nil {
		return err
	}
	return s.Retry(ctx, "unlock the accounts of the aborted import", func(conn *sql.Conn) error {
		statements, err := acl.UnlockImported(ctx, conn)
		if err != nil {
			return err
		}
		return table.Exec(ctx, conn, statements...)
	})
}
