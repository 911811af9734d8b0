package importer

import (
	"context"
	"database/sql"
	"fmt"
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/catalog"
	"github.com/phxsql/phxsql/internal/mysql/table"
)

// Adopt updates the Record's list of imported objects after replication has been aborted. Objects
// that replicated DDL has created since the copy are added to the list, and objects that it has
// dropped are removed from the list. A later import can then reuse the added objects, and Remove
// can drop them. Adopt must be called before clients create objects of their own, because it would
// add those objects too.
func Adopt(ctx context.Context, c *Cluster) error {
	r, err := c.ReadRecord(ctx)
	if err != nil || r == nil || r.Kept == nil {
		return err
	}
	s := c.session("0")
	defer s.Close()
	err = s.Retry(ctx, "record the replicated objects", func(conn *sql.Conn) error {
		unrecorded, missing, err := r.changes(ctx, conn)
		for _, p := range unrecorded {
			if err == nil && !slices.Contains(r.Kept, keptKey(p)) {
				err = r.put(ctx, conn, p, "")
			}
		}
		for _, p := range missing {
			if err == nil {
				err = r.forget(ctx, conn, p)
			}
		}
		return err
	})
	if err != nil {
		return err
	}
	r.Kept = nil
	return r.write(ctx, s)
}

// keptKey identifies an object in Record.Kept.
func keptKey(p catalog.ID) string { return fmt.Sprintf("%s %q.%q", p.Kind, p.Schema, p.Name) }

// changes compares the record with the cluster. It returns the objects that exist but are not
// recorded, and the objects that are recorded but no longer exist.
func (r *Record) changes(ctx context.Context, cluster table.Queryer) (unrecorded, missing []catalog.ID, err error) {
	places, err := listObjects(ctx, cluster, func(string, string) bool { return true })
	if err != nil {
		return nil, nil, err
	}
	schemas, err := catalog.Schemas(ctx, cluster, migrated)
	if err != nil {
		return nil, nil, err
	}
	for _, s := range schemas {
		places = append(places, schemaID(s.Name))
	}
	exists := map[catalog.ID]bool{}
	for _, p := range places {
		exists[p] = true
		if _, recorded := r.created[p]; !recorded {
			unrecorded = append(unrecorded, p)
		}
	}
	for p := range r.created {
		if p.Kind != kindAccount && !exists[p] {
			missing = append(missing, p)
		}
	}
	return unrecorded, missing, nil
}
