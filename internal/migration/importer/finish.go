package importer

import (
	"context"
	"database/sql"
	"maps"
	"slices"

	"github.com/phxsql/phxsql/internal/migration/acl"
	"github.com/phxsql/phxsql/internal/mysql/catalog"
	"github.com/phxsql/phxsql/internal/mysql/reconnect"
	"github.com/phxsql/phxsql/internal/mysql/table"
)

// Forget cleans up after the cut-over. It drops the schema phxsql_import, which holds the import's
// Record, and removes the import's metadata from the ATTRIBUTE of each account. It opens the copy of
// an aborted import for writes. It is idempotent.
func Forget(ctx context.Context, c *Cluster) error {
	s := c.session("0")
	defer s.Close()
	return removeRecord(ctx, s)
}

func removeRecord(ctx context.Context, s *reconnect.Session) error {
	if err := reopenDatabases(ctx, s); err != nil {
		return err
	}
	return s.Retry(ctx, "remove the record of the import", func(conn *sql.Conn) error {
		statements, err := acl.Unmark(ctx, conn)
		if err != nil {
			return err
		}
		// Drop the schema only if it exists. MySQL logs DROP DATABASE IF EXISTS even if it has no
		// effect, and replicas of the cluster would receive the statement.
		if collation, err := catalog.SchemaCollation(ctx, conn, RecordSchema); err != nil {
			return err
		} else if collation != "" {
			statements = append(statements, schemaID(RecordSchema).Drop())
		}
		return table.Exec(ctx, conn, statements...)
	})
}

// Remove drops everything that an import has created in the cluster, and then drops the import's
// record.
func Remove(ctx context.Context, c *Cluster) (removed int, err error) {
	s := c.session("0")
	defer s.Close()
	return removeImport(ctx, s)
}

// removeImport implements Remove with the session that holds the import's lock.
func removeImport(ctx context.Context, s *reconnect.Session) (removed int, err error) {
	var r *Record
	var later []acl.Name
	var abandoned []string
	err = s.Retry(ctx, "list the imported objects", func(conn *sql.Conn) (err error) {
		if r, err = readRecord(ctx, conn); err == nil && r != nil {
			later, err = acl.Created(ctx, conn, r.Source)
		} else if err == nil {
			abandoned, err = AbandonedDatabases(ctx, conn)
		}
		return err
	})
	if err != nil || len(abandoned) > 0 { // without a record, nothing is dropped, so the data must stay read-only
		return 0, err
	}
	if r == nil { // the schema can exist without a record
		return 0, removeRecord(ctx, s)
	}
	for _, name := range later {
		r.created[accountID(name)] = ""
	}
	if err := reopenDatabases(ctx, s); err != nil {
		return 0, err
	}
	m := &objectCreator{to: s, record: r}
	all := slices.Collect(maps.Keys(r.created))
	if err := m.removeAll(ctx, all); err != nil {
		return 0, err
	}
	return len(all), removeRecord(ctx, s)
}
