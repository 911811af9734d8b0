package ddl

import (
	"strings"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// ShownTable is the output of SHOW CREATE TABLE. Its methods return changed copies of the text.
type ShownTable struct {
	Text    string
	Columns []Column
	// Keys lists the indexes and constraints.
	Keys []Key
	// NextID is the value of the option AUTO_INCREMENT, and Tablespace that of TABLESPACE. Each is
	// empty if the table lacks the option.
	NextID, Tablespace string

	nextID, tablespace sqltext.Tokens
	first              int // the offset of the first column
}

// Key is an index or a constraint of a ShownTable.
type Key struct {
	// Op is the operation that would add the key, such as AddIndex.
	Op Op
	// Name is the name of a secondary index.
	Name  string
	Parts []KeyPart
	// Spatial tells the two kinds of AddSearchIndex apart. Parser is that of a FULLTEXT index.
	Spatial bool
	Parser  string
	// Parent is the table that a foreign key references. The server shows its schema only if that
	// differs from the child's.
	Parent Name
	// Text is the whole clause.
	Text string

	from, to int // the offsets of the preceding comma and of the clause's end
}

// ParseShownTable reads the output of SHOW CREATE TABLE, which must be in UTF-8 and without
// ANSI_QUOTES.
func ParseShownTable(text string) ShownTable {
	s := sqltext.Tokenize(text, sqltext.Mode{})
	d := Parse(s)
	t := ShownTable{Text: text, nextID: d.Option(s, "auto_increment"), tablespace: d.Option(s, "tablespace"), first: s.At(d.Next + 1).From}
	t.NextID = t.nextID.At(len(t.nextID) - 1).Value()
	t.Tablespace = t.tablespace.At(len(t.tablespace) - 1).Value()
	separator, end := d.Next, t.first
	for _, c := range d.Clauses {
		// A clause ends at the next separator, since an executable comment can end after its last
		// token.
		separator += len(c.Tokens) + 1
		previous := end
		end = len(text)
		if separator < len(s) {
			end = max(len(strings.TrimSuffix(text[:s[separator].From], "\n")), c.Tokens[0].From)
		}
		if c.Op == AddColumn {
			t.Columns = append(t.Columns, c.Column())
			continue
		}
		key := keyOfClause(c)
		key.Text = text[c.Tokens[0].From:end]
		key.from, key.to = previous, end
		t.Keys = append(t.Keys, key)
	}
	return t
}

func keyOfClause(c Clause) Key {
	s := c.Definition
	key := Key{Op: c.Op, Parts: c.KeyParts(), Spatial: s.Is(0, "spatial")}
	open := s.Find(0, "(")
	switch c.Op {
	case AddForeignKey:
		key.Parent, _ = readName(s, s.Find(0, "references")+1)
	case AddIndex, AddUniqueKey, AddSearchIndex:
		key.Name = s.At(open - 1).Value()
		if at := s.Find(open, "parser"); at >= 0 {
			key.Parser = s.At(at + 1).Value()
		}
	default:
	}
	return key
}

// AutoIncrementColumn returns the name of the AUTO_INCREMENT column, or "".
func (t ShownTable) AutoIncrementColumn() string {
	for _, c := range t.Columns {
		if c.AutoIncrement {
			return c.Name
		}
	}
	return ""
}

// WithoutKeys removes the keys for which a function returns true. It also returns their clauses.
func (t ShownTable) WithoutKeys(remove func(Key) bool) (text string, removed []string) {
	e := sqltext.Editor{Text: t.Text}
	for _, key := range t.Keys {
		if remove(key) {
			e.ReplaceRange(key.from, key.to, "")
			removed = append(removed, key.Text)
		}
	}
	return e.String(), removed
}

// WithoutNextID removes the option AUTO_INCREMENT.
func (t ShownTable) WithoutNextID() string { return without(t.Text, t.nextID) }

// WithoutTablespace removes the option TABLESPACE.
func (t ShownTable) WithoutTablespace() string { return without(t.Text, t.tablespace) }

// WithFirstColumn adds the definition of a column before all others.
func (t ShownTable) WithFirstColumn(definition string) string {
	return t.Text[:t.first] + definition + ", " + t.Text[t.first:]
}
