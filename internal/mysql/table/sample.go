package table

import (
	"context"
	"strconv"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// Sample returns up to n rows. If the primary key is numeric, it returns the rows with the highest
// keys, which tend to be the newest.
func (d Definition) Sample(ctx context.Context, s Session, n int) (rows []Row, err error) {
	f := Filter{tail: " LIMIT " + strconv.Itoa(n)}
	// Sort only by a numeric key: a string key may have a prefix index, which cannot provide the order.
	if key := d.PrimaryKey(); len(key) > 0 && key[0].class() == classNumber {
		f.tail = " ORDER BY " + sqltext.Name(key[0].Name) + " DESC" + f.tail
	}
	err = d.Read(ctx, s, f, func(row Row) error {
		rows = append(rows, row.Clone())
		return nil
	})
	return rows, err
}
