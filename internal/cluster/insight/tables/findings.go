package tables

import (
	"cmp"
	"math"
	"slices"
	"strconv"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/display"
)

// runningOut is the reporting threshold for AUTO_INCREMENT columns. A column is reported once it
// has used this fraction of its range.
const runningOut = 0.5

var integerBits = map[string]int{"tinyint": 8, "smallint": 16, "mediumint": 24, "int": 32, "bigint": 64}

// counter is an AUTO_INCREMENT column.
type counter struct {
	column, dataType string
	unsigned         bool
	next             *uint64 // nil if unknown
}

// describe returns the column's entry for the table report. It returns false if the next
// AUTO_INCREMENT value or the range of the column's type is unknown.
func (c *counter) describe(name api.TableName) (api.AutoIncrement, bool) {
	bits, ok := integerBits[c.dataType]
	if !ok || c.next == nil {
		return api.AutoIncrement{}, false
	}
	limit, dataType := uint64(math.MaxUint64)>>(64-bits), c.dataType+" unsigned"
	if !c.unsigned {
		limit, dataType = limit/2, c.dataType
	}
	next := min(*c.next, limit)
	return api.AutoIncrement{
		TableName: name, Column: c.column, Type: dataType,
		Next: strconv.FormatUint(next, 10), Max: strconv.FormatUint(limit, 10), Used: float64(next) / float64(limit),
	}, true
}

// finding holds the results of inspecting one table.
type finding struct {
	api.TableSize
	bytes     uint64
	keyed     bool
	redundant []api.RedundantIndex
}

type findings struct {
	tables   []finding
	counters []api.AutoIncrement
	unread   []string // the tables whose size or counter is unknown
}

func (f *findings) add(tables []*inspected) {
	for _, t := range tables {
		x, known := finding{TableSize: t.TableSize, keyed: t.keyed, redundant: redundant(t.TableName, t.indexes)}, t.DataBytes != nil && t.IndexBytes != nil
		if known {
			x.bytes = *t.DataBytes + *t.IndexBytes
		}
		if t.counter != nil {
			c, ok := t.counter.describe(t.TableName)
			known = known && ok
			if c.Used >= runningOut {
				f.counters = append(f.counters, c)
			}
		}
		f.tables = append(f.tables, x)
		if !known {
			f.unread = append(f.unread, t.Schema+"."+t.Table)
		}
	}
}

func byName(a, b api.TableName) int {
	return cmp.Or(cmp.Compare(a.Schema, b.Schema), cmp.Compare(a.Table, b.Table))
}

func byUse(a, b api.AutoIncrement) int {
	return cmp.Or(cmp.Compare(b.Used, a.Used), byName(a.TableName, b.TableName))
}

func (f *findings) report(limit int) api.TableReport {
	slices.SortFunc(f.tables, func(a, b finding) int { return cmp.Or(cmp.Compare(b.bytes, a.bytes), byName(a.TableName, b.TableName)) })
	slices.SortFunc(f.counters, byUse)
	r := api.TableReport{Tables: len(f.tables)}
	for _, t := range f.tables {
		r.Bytes += t.bytes
		if t.bytes > 0 {
			r.Largest = append(r.Largest, t.TableSize)
		}
		r.Redundant = append(r.Redundant, t.redundant...)
		if !t.keyed {
			r.Keyless = append(r.Keyless, t.TableSize)
		}
	}
	r.KeylessTotal = len(r.Keyless)
	r.RedundantTotal = len(r.Redundant)
	r.AutoIncrementTotal = len(f.counters)
	r.Largest = first(r.Largest, limit)
	r.Keyless = first(r.Keyless, limit)
	r.Redundant = first(r.Redundant, limit)
	r.AutoIncrement = first(f.counters, limit)
	slices.Sort(f.unread)
	if len(f.unread) > 0 {
		r.Incomplete = []string{"the size and the counter of these tables are unknown, usually because DDL has locked them: " + display.List(f.unread, 5)}
	}
	return r
}

// first returns up to n items. The result is never nil, so that it is encoded as an array.
func first[T any](list []T, n int) []T { return append([]T{}, list[:max(0, min(len(list), n))]...) }
