package outcome

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/diagnostics"
	"github.com/phxsql/phxsql/internal/mysql/rowevent"
	"github.com/phxsql/phxsql/internal/mysql/table"
)

// Rows describes a transaction's changes to the table that its statement names.
type Rows struct {
	Table                      diagnostics.Traits
	Inserted, Updated, Deleted uint64
	Elsewhere                  bool // other tables have changed too

	first rowevent.Row    // the first row that was stored
	long  map[string]bool // the lowercase columns in which an updated row had a value longer than maxExactDigits
}

// maxExactDigits is the length up to which different integers remain different as floating-point numbers.
const maxExactDigits = 15

func (r *Rows) add(target table.Name, c *rowevent.Change) {
	switch {
	case c.Schema != target.Schema || c.Table != target.Name:
		r.Elsewhere = true
		return
	case c.Before == nil:
		r.Inserted++
	case c.After == nil:
		r.Deleted++
	default:
		r.Updated++
		r.noteLong(c.Before)
	}
	if r.first == nil {
		r.first = c.After
	}
}

func (r *Rows) noteLong(row rowevent.Row) {
	if r.long == nil {
		r.long = map[string]bool{}
	}
	for _, v := range row {
		if len(v.Text) > maxExactDigits {
			r.long[strings.ToLower(v.Column)] = true
		}
	}
}

func (r *Rows) total() uint64 { return r.Inserted + r.Updated + r.Deleted }

// direct reports whether the statement itself has made all the changes. Its triggers and functions cannot modify
// its table, but foreign key actions can, though never by inserting. Without any change, the table may be a view.
func (r *Rows) direct() bool {
	cascaded := r.Table.SelfCascades || (r.Table.Cascades && r.Elsewhere)
	return r.total() > 0 && (!cascaded || r.total() == r.Inserted)
}

// generated reads the AUTO_INCREMENT column of a row.
func generated(row rowevent.Row, column string) (uint64, error) {
	if column == "" {
		return 0, nil
	}
	i := slices.IndexFunc(row, func(v rowevent.Value) bool { return strings.EqualFold(v.Column, column) })
	if i < 0 {
		return 0, fmt.Errorf("read column %s: the log does not have it", column)
	}
	return strconv.ParseUint(row[i].Text, 10, 64)
}
