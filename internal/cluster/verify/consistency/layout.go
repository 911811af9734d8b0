package consistency

import (
	"context"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// layout holds the information from SHOW CREATE TABLE that is needed to compare indexes. SHOW
// CREATE TABLE is used because, unlike information_schema, it prints expressions as valid SQL.
type layout struct {
	indexes  []index // the indexes to search
	fullText bool
	// details holds the parts of the definition that information_schema lacks, keyed by index or
	// column name: the parsers of FULLTEXT indexes, and the defaults of TIMESTAMP columns.
	details map[string]string
}

// index is a secondary B-tree or SPATIAL index.
type index struct {
	name            string
	unique, spatial bool
	parts           []indexPart
}

// indexPart is a key part.
type indexPart struct {
	column table.Column // zero for a functional key part
	value  string       // SQL expression for the indexed value, or for the array if the key part is multi-valued
	prefix int
	multi  bool
}

func (p indexPart) functional() bool { return p.column.Name == "" }

func (p indexPart) computed() bool { return p.functional() || p.column.Virtual }

func readLayout(ctx context.Context, s Session, d table.Definition) (layout, error) {
	shown, err := table.ShowCreate(ctx, s, "TABLE "+d.Name.Quoted())
	if err != nil {
		return layout{}, err
	}
	t, l := ddl.ParseShownTable(shown["Create Table"]), layout{details: map[string]string{}}
	withSRID := map[string]bool{}
	for _, c := range t.Columns {
		withSRID[c.Name] = c.HasSRID
		if c.Type == "timestamp" && c.DefaultString != "" {
			l.details["default of column "+c.Name] = c.DefaultString
		}
	}
	for _, key := range t.Keys {
		switch {
		case key.Op == ddl.AddSearchIndex && !key.Spatial:
			l.fullText, l.details["index "+key.Name] = true, key.Parser
		case key.Spatial && !withSRID[key.Parts[0].Column]: // the optimizer never uses a SPATIAL index on a column without an SRID
		case key.Op == ddl.AddIndex, key.Op == ddl.AddUniqueKey, key.Spatial:
			x := index{name: key.Name, unique: key.Op == ddl.AddUniqueKey, spatial: key.Spatial}
			for _, part := range key.Parts {
				x.parts = append(x.parts, partOf(part, t.Text, d))
			}
			l.indexes = append(l.indexes, x)
		}
	}
	return l, nil
}

func partOf(part ddl.KeyPart, create string, d table.Definition) indexPart {
	if part.Column == "" {
		return indexPart{value: part.Expression(create), multi: part.MultiValued}
	}
	column := table.Column{Name: part.Column}
	if i := slices.IndexFunc(d.Columns, func(c table.Column) bool { return strings.EqualFold(c.Name, part.Column) }); i >= 0 {
		column = d.Columns[i]
	}
	return indexPart{column: column, value: sqltext.Name(column.Name), prefix: part.Prefix}
}
