package consistency

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/table"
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
	create, l := shown["Create Table"], layout{details: map[string]string{}}
	tokens := sqltext.Tokenize(create, sqltext.Mode{})
	open := tokens.Find(0, "(")
	if open < 0 || tokens.SkipParentheses(open) < open+2 {
		return l, nil
	}
	withSRID := map[string]bool{}
	for _, clause := range tokens[open+1 : tokens.SkipParentheses(open)-1].Split(",") {
		key := clause.Skip(clause.Skip(clause.Skip(0, "unique"), "spatial"), "fulltext")
		name := clause.At(key + 1).Value()
		switch {
		case clause.At(0).Kind == sqltext.Quoted:
			column := clause.At(0).Value()
			withSRID[column] = clause.Find(1, "srid") > 0
			if value := clause.At(clause.Find(1, "default") + 1); clause.Is(1, "timestamp") && value.Kind == sqltext.String {
				l.details["default of column "+column] = value.Text
			}
		case !clause.Is(key, "key"):
		case clause.Is(0, "fulltext"):
			l.fullText, l.details["index "+name] = true, ""
			if i := clause.Find(0, "parser"); i > 0 {
				l.details["index "+name] = clause.At(i + 1).Value()
			}
		default:
			x := index{name: name, unique: clause.Is(0, "unique"), spatial: clause.Is(0, "spatial")}
			for _, part := range clause[key+3 : clause.SkipParentheses(key+2)-1].Split(",") {
				x.parts = append(x.parts, parsePart(create, part, d))
			}
			if !x.spatial || withSRID[x.parts[0].column.Name] { // the optimizer never uses a SPATIAL index on a column without an SRID
				l.indexes = append(l.indexes, x)
			}
		}
	}
	return l, nil
}

// parsePart parses one key part of an index definition. The forms are `column`, `column`(length),
// (expression) and (cast(expression as type array)).
func parsePart(create string, part sqltext.Tokens, d table.Definition) (p indexPart) {
	if !part.Is(0, "(") {
		p.column.Name = part.At(0).Value()
		if i := slices.IndexFunc(d.Columns, func(c table.Column) bool { return strings.EqualFold(c.Name, p.column.Name) }); i >= 0 {
			p.column = d.Columns[i]
		}
		p.value = sqltext.Name(p.column.Name)
		p.prefix, _ = strconv.Atoi(part.At(2).Text) // 0 if there is no prefix length
		return p
	}
	part = part[:part.SkipParentheses(0)]
	if part.Match(0, "(", "cast", "(") && part.Find(3, "array") > 0 {
		part, p.multi = part[3:part.Find(3, "as")], true
	}
	p.value = create[part[0].From:part[len(part)-1].To()]
	return p
}
