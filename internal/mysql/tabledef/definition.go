package tabledef

import (
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/sql/schema"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// Kind tells how the changes of a table may be combined with other changes.
type Kind uint8

const (
	// Unbatchable, the zero value, means that each transaction must commit separately. This applies
	// to a table with a FULLTEXT index. InnoDB collects the changes of such an index until the commit,
	// and omits some of them, or even crashes, if a transaction combines certain changes.
	Unbatchable Kind = iota
	// Unmergeable means that transactions may be combined, but statements must stay unchanged. This
	// applies to system tables, some of which cannot be locked together with other tables. It also
	// applies to generated columns and to SPATIAL and functional indexes, whose values can depend on
	// the division into events.
	Unmergeable
	// Plain is any other table.
	Plain
)

// Definition describes one table. It is immutable. Column names are in lowercase, except in
// ForeignKeys.
type Definition struct {
	Kind Kind
	// UniqueKeys lists the unique keys other than the primary key. A key lists only the columns that
	// it indexes in full, and can therefore be empty.
	UniqueKeys [][]string
	// VariableColumns are the generated columns that may depend on a session variable.
	VariableColumns []string
	ForeignKeys     []schema.ForeignKey
}

// Parse reads the output of SHOW CREATE TABLE.
func Parse(name table.Name, text string) *Definition {
	t, complete := schema.ParseTable(name, sqltext.Tokenize(text, sqltext.Mode{}))
	d := &Definition{Kind: Plain, ForeignKeys: t.ForeignKeys}
	if name.Schema == "mysql" {
		d.Kind = Unmergeable
	}
	if slices.ContainsFunc(t.Columns, func(c schema.Column) bool { return c.Generated }) {
		d.Kind, d.VariableColumns = Unmergeable, table.VariableColumns(text)
	}
	for _, x := range t.Indexes {
		d.addIndex(x)
	}
	if !complete {
		d.Kind = Unbatchable
	}
	return d
}

func (d *Definition) addIndex(x schema.Index) {
	if x.FullText {
		d.Kind = Unbatchable
	}
	var columns []string
	for _, part := range x.Parts {
		if x.Spatial || part.Column == "" {
			d.Kind = min(d.Kind, Unmergeable)
		} else if part.Prefix == 0 {
			columns = append(columns, strings.ToLower(part.Column))
		}
	}
	if x.Unique && x.Name != schema.Primary {
		d.UniqueKeys = append(d.UniqueKeys, columns)
	}
}
