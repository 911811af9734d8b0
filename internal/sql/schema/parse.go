package schema

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// ParseTable describes a table, given the output of SHOW CREATE TABLE. Unlike Loader.Table, that
// statement is a single query, sees temporary tables, and makes no transaction take its snapshot.
// The result lacks ForeignKey.ParentIndex and some fields of Column.
//
// The second result is false if the text is not that of a table, or has a clause that is not
// understood. The first then holds the rest.
func ParseTable(name Name, definition sqltext.Tokens) (t Table, complete bool) {
	t.Name = name
	clauses := ddl.Parse(definition).Clauses
	complete = len(clauses) > 0
	for _, clause := range clauses { // the columns precede the keys
		s := clause.Definition
		switch clause.Op {
		case ddl.AddColumn:
			if s.Is(1, "key", "index") { // a new kind of index
				complete = false
			} else {
				t.Columns = append(t.Columns, parseColumn(s))
			}
		case ddl.AddPrimaryKey, ddl.AddUniqueKey, ddl.AddIndex, ddl.AddSearchIndex:
			t.addIndex(s)
		case ddl.AddForeignKey:
			k := ParseReference(name, ColumnList(s, s.Find(0, "(")), s.From(s.Find(0, "references")+1))
			k.Name = clause.Tokens.At(1).Value()
			t.ForeignKeys = append(t.ForeignKeys, k)
		case ddl.AddCheck:
		default:
			complete = false
		}
	}
	sortIndexes(t.Indexes)
	slices.SortFunc(t.ForeignKeys, func(a, b ForeignKey) int { return cmp.Compare(a.Name, b.Name) })
	return t, complete
}

func parseColumn(s sqltext.Tokens) Column {
	return Column{
		Name: s.At(0).Value(), DataType: s.At(1).Lower(), Nullable: !s.Match(s.Find(1, "not"), "not", "null"),
		AutoIncrement: s.Find(1, "auto_increment") > 0, Generated: s.Find(1, "generated") > 0, Virtual: s.Find(1, "virtual") > 0,
	}
}

func (t *Table) addIndex(s sqltext.Tokens) {
	open := s.Find(0, "(")
	x := Index{
		Name: s.At(open - 1).Value(), Unique: s.Is(0, "primary", "unique"), FullText: s.Is(0, "fulltext"), Spatial: s.Is(0, "spatial"),
		Visible: s.Find(max(open, 0), "invisible") < 0,
	}
	if s.Is(0, "primary") {
		x.Name = Primary
	}
	for n, part := range listAt(s, open) {
		p := KeyPart{Descending: part.Is(len(part)-1, "desc"), Nullable: true}
		i := slices.IndexFunc(t.Columns, func(c Column) bool { return c.Name == part.At(0).Value() })
		if i >= 0 && !part.Is(0, "(") {
			p.Column, p.Nullable = t.Columns[i].Name, t.Columns[i].Nullable
			if part.Is(1, "(") {
				p.Prefix, _ = strconv.Atoi(part.At(2).Text)
			}
			if x.Name == Primary {
				t.Columns[i].Key = n + 1
			}
		}
		x.Parts = append(x.Parts, p)
	}
	t.Indexes = append(t.Indexes, x)
}
