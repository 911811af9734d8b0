package table

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// The limits of a Range.
const (
	MaxKeyColumns = 8
	maxKeyValue   = 1 << 10 // maximum length of a key value in a boundary, in bytes
	// LargeRows is the row count above which an indivisible range is marked as Range.Large.
	LargeRows = 500_000
)

// Range is a chunk of a table: the rows whose key is greater than After and at most Through. A nil
// bound means unbounded, and a range without Key is the whole table. Cluster members exchange
// ranges as JSON, so the JSON form must stay compatible between releases.
type Range struct {
	Key     []string   `json:"key,omitempty"` // the columns, in the order of the key
	After   []KeyValue `json:"after,omitempty"`
	Through []KeyValue `json:"through,omitempty"`
	// Secondary means that Key is a unique index other than the primary key.
	Secondary bool `json:"secondary,omitempty"`
	// Large marks a range of more than LargeRows rows that cannot be divided.
	Large bool `json:"large,omitempty"`
}

// KeyValue is the value of a key column. At most one of Int, Text and Raw is set.
type KeyValue struct {
	Int  *string `json:"int,omitempty"`  // a signed or unsigned 64-bit integer, in decimal
	Text *string `json:"text,omitempty"` // character, temporal and decimal types
	Raw  []byte  `json:"raw,omitempty"`
	// Descending means that chunks follow the column in descending order, as its index does.
	Descending bool `json:"descending,omitempty"`
}

// Rest returns the range of all rows after r. The range r must have an upper bound.
func (r Range) Rest() Range { return Range{Key: r.Key, After: r.Through} }

// String describes the range for display.
func (r Range) String() string {
	if len(r.Key) == 0 || (r.After == nil && r.Through == nil) {
		return "all rows"
	}
	if r.After == nil {
		return fmt.Sprintf("%v from the start through %s", r.Key, FormatBound(r.Through))
	}
	return fmt.Sprintf("%v after %s through %s", r.Key, FormatBound(r.After), FormatBound(r.Through))
}

// FormatBound describes a bound of a Range for display.
func FormatBound(key []KeyValue) string {
	if key == nil {
		return "the end"
	}
	out := ""
	for i, v := range key {
		if i > 0 {
			out += ","
		}
		switch {
		case v.Int != nil:
			out += *v.Int
		case v.Text != nil:
			out += strconv.Quote(*v.Text)
		default:
			out += fmt.Sprintf("0x%x", v.Raw)
		}
	}
	return out
}

// Arg returns the value as a statement parameter.
func (v KeyValue) Arg() any {
	switch {
	case v.Int != nil:
		if n, err := strconv.ParseInt(*v.Int, 10, 64); err == nil {
			return n
		}
		n, _ := strconv.ParseUint(*v.Int, 10, 64) // ignore a parse error: an invalid number still gives the same bound on all members
		return n
	case v.Text != nil:
		return *v.Text
	case v.Raw == nil:
		return []byte{}
	}
	return v.Raw
}

// Filter selects the rows of the range.
func (r Range) Filter() Filter {
	where, args := r.bounds()
	f := Filter{Where: where, Args: args}
	if len(r.Key) > 0 && !r.Secondary {
		f.Index = PrimaryKey
	}
	return f
}

// bounds returns the WHERE condition that selects the range. The condition compares column by
// column and avoids NOT, because the server cannot derive an exact index range from a row
// comparison or a negated equality.
func (r Range) bounds() (where string, args []any) {
	var columns []string
	for _, name := range r.Key {
		columns = append(columns, sqltext.Name(name))
	}
	return r.boundsOf(columns)
}

// boundsOf is like Range.bounds, but compares the given SQL expressions instead of the key's
// columns.
func (r Range) boundsOf(columns []string) (where string, args []any) {
	where = "TRUE"
	// limit adds the condition for one bound. The parameter up is the comparison operator for
	// ascending columns, and down is the operator for descending columns.
	limit := func(key []KeyValue, up, down string, inclusive bool) {
		var alternatives []string
		for n, v := range key {
			var terms string
			for i := range n {
				terms, args = terms+columns[i]+" = ? AND ", append(args, key[i].Arg())
			}
			operator := up
			if v.Descending {
				operator = down
			}
			if inclusive && n == len(key)-1 {
				operator += "="
			}
			alternatives, args = append(alternatives, "("+terms+columns[n]+" "+operator+" ?)"), append(args, v.Arg())
		}
		where += " AND (" + strings.Join(alternatives, " OR ") + ")"
	}
	if len(r.After) > 0 {
		limit(r.After, ">", "<", false)
	}
	if len(r.Through) > 0 {
		limit(r.Through, "<", ">", true)
	}
	return where, args
}
