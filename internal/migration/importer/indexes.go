package importer

import (
	"context"
	"database/sql"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/sql/ddl"
)

// The secondary indexes of large tables are created after the rows are copied, so that the server
// can build each index with a single sort. Unique keys and foreign keys are created with the table.

const (
	// deferIndexesRows is the minimum number of rows for which a table's secondary indexes are
	// created after its rows are copied.
	deferIndexesRows = 50_000
	// withoutIndexes is a prefix that marks a table whose secondary indexes have not been created
	// yet. It precedes the table's checksum in Record.created.
	withoutIndexes = "rows:"
)

// splitIndexes removes from the output of SHOW CREATE TABLE the indexes that can be created after
// the rows are copied. It returns the remaining statement, and the clauses of the removed indexes.
func splitIndexes(text string) (rest string, indexes []string) {
	t, firstKeyColumn := ddl.ParseShownTable(text), ""
	for _, key := range t.Keys {
		switch {
		case key.Op == ddl.AddForeignKey, key.Op == ddl.AddCheck:
			return text, nil
		case key.Op == ddl.AddPrimaryKey && len(key.Parts) > 0:
			firstKeyColumn = key.Parts[0].Column
		}
	}
	if numbered := t.AutoIncrementColumn(); firstKeyColumn == "" || (numbered != "" && numbered != firstKeyColumn) {
		return text, nil // defer nothing, because an AUTO_INCREMENT column needs its index when the table is created
	}
	return t.WithoutKeys(func(key ddl.Key) bool { return key.Op == ddl.AddIndex })
}

// indexes creates the deferred indexes.
func (c *copier) indexes(ctx context.Context, tables []Object) error {
	g, working := errgroup.WithContext(ctx)
	g.SetLimit(c.o.Workers)
	for _, t := range tables {
		_, list := splitIndexes(t.Text)
		if c.creator.record.created[t.ID] != withoutIndexes+checksum(t) || len(list) == 0 {
			continue
		}
		g.Go(func() error {
			s := c.to.session("index of " + checksum(t))
			defer s.Close()
			return s.Retry(working, "create the indexes of "+t.String(), func(conn *sql.Conn) error {
				_, err := conn.ExecContext(working, "ALTER TABLE "+t.Qualified().Quoted()+" ADD "+strings.Join(list, ", ADD "))
				if wire.HasCode(err, wire.CodeDuplicateKeyName) {
					return nil // an earlier attempt succeeded, but its response was lost
				}
				return err
			})
		})
	}
	if err := g.Wait(); err != nil {
		return err
	}
	for _, t := range tables {
		if c.creator.record.created[t.ID] != withoutIndexes+checksum(t) {
			continue
		}
		err := c.main.Retry(ctx, "record the import", func(conn *sql.Conn) error {
			return c.creator.record.put(ctx, conn, t.ID, checksum(t))
		})
		if err != nil {
			return err
		}
	}
	return nil
}
