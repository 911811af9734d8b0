package table

import (
	"context"
	"strconv"

	"github.com/phxsql/phxsql/internal/mysql/sqltext"
)

// Sample returns up to n rows. With a numeric primary key, it returns those with the highest keys,
// which tend to be the newest.
func (d Definition) Sample(ctx context.Context, s Session, n int) (rows []Row, err error) {
	f := Filter{tail: " LIMIT " + strconv.Itoa(n)}
	if key := d.PrimaryKey(); len(key) > 0 && key[0].class() == classNumber { // only for numeric keys: a prefix index on a string could not provide the order
		f.tail = " ORDER BY " + sqltext.Name(key[0].Name) + " DESC" + f.tail
	}
	err = d.Read(ctx, s, f, func(row Row) error {
		rows = append(rows, row.Clone())
		return nil
	})
	return rows, err
}
