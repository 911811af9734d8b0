package tables

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/admin/api"
)

type index struct {
	name            string
	kind            string // BTREE, FULLTEXT or SPATIAL
	unique, visible bool
	referenced      bool // the index may be the parent key of a foreign key
	parts           []keyPart
}

type keyPart struct {
	column, expression string // exactly one of these is set
	prefix             int    // 0 if the whole column is indexed
	descending         bool
}

// required reports whether the index must be kept even if another index serves the same lookups.
// That applies to the primary key, to InnoDB's FTS_DOC_ID_INDEX, and to an index that a foreign key
// references.
//
// A longer index cannot always replace an index that a foreign key references, because InnoDB
// appends the primary key columns to each secondary index. For example, with PRIMARY KEY (c), KEY
// (a) is stored as (a, c), so a foreign key can reference (a, c). KEY (a, b) cannot serve that
// foreign key. The child table has no such restriction: any index that begins with the foreign
// key's columns is sufficient.
func (x *index) required() bool {
	return x.name == "PRIMARY" || x.referenced || strings.EqualFold(x.name, "FTS_DOC_ID_INDEX")
}

// multiValued reports whether x is a multi-valued index. Such an index can lack rows, because it
// has no entry for a row with an empty array.
func (x *index) multiValued() bool {
	return slices.ContainsFunc(x.parts, func(p keyPart) bool { return strings.Contains(p.expression, " array)") })
}

// covers reports whether index x can do the work of index y: it serves every lookup that y serves
// and, if y is unique, enforces the same uniqueness.
func (x *index) covers(y *index) bool {
	last := len(y.parts) - 1
	switch {
	case !x.visible, x.kind != y.kind, len(x.parts) <= last:
		return false
	case x.kind == "FULLTEXT": // the two indexes may use different full-text parsers, which information_schema does not show
		return false
	case y.unique, x.multiValued():
		return (x.unique || !y.unique) && slices.Equal(x.parts, y.parts)
	}
	own, other := x.parts[last], y.parts[last]
	if other.prefix > 0 && (own.prefix == 0 || own.prefix > other.prefix) {
		own.prefix = other.prefix
	}
	return own == other && slices.Equal(x.parts[:last], y.parts[:last])
}

// replaces reports whether x makes y redundant. If the two indexes are equivalent and neither is
// required, the index whose name sorts first is kept.
func (x *index) replaces(y *index) bool {
	return x != y && !y.required() && x.covers(y) && (x.required() || !y.covers(x) || x.name < y.name)
}

// redundant returns the redundant indexes of a table, each with an index that can do its work. That
// other index is never redundant itself, so all listed indexes can be dropped together.
func redundant(name api.TableName, indexes []*index) (list []api.RedundantIndex) {
	slices.SortFunc(indexes, func(a, b *index) int { return cmp.Compare(a.name, b.name) })
	remaining := slices.DeleteFunc(slices.Clone(indexes), func(y *index) bool {
		return slices.ContainsFunc(indexes, func(x *index) bool { return x.replaces(y) })
	})
	for _, y := range indexes {
		if i := slices.IndexFunc(remaining, func(x *index) bool { return x.replaces(y) }); i >= 0 {
			list = append(list, api.RedundantIndex{TableName: name, Index: y.describe(), CoveredBy: remaining[i].describe()})
		}
	}
	return list
}

// describe converts the index to its form in the report. It omits the text of expressions, because
// that text can contain literal values.
func (x *index) describe() api.TableIndex {
	d := api.TableIndex{Name: x.name}
	for _, p := range x.parts {
		text := cmp.Or(p.column, "(expression)")
		if p.prefix > 0 {
			text += fmt.Sprintf("(%d)", p.prefix)
		}
		if p.descending {
			text += " DESC"
		}
		d.Parts = append(d.Parts, text)
	}
	return d
}
