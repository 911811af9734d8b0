package ddl

import (
	"slices"
	"strconv"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// Column is what a clause says about a column.
type Column struct {
	Name string
	// Type is the first word of the data type, in lowercase.
	Type string
	// DefaultString is the default value with its quotes, if that value is a plain string.
	DefaultString string

	DefaultExpression bool // the default value is an expression in parentheses
	ReadsClock        bool // DEFAULT or ON UPDATE has CURRENT_TIMESTAMP or a synonym
	Generated, Stored bool
	AutoIncrement     bool // also for SERIAL
	Key               bool // the definition has the attribute PRIMARY KEY, UNIQUE KEY or KEY
	HasSRID           bool
}

// Column describes the column of an AddColumn, ModifyColumn or AlterColumn clause. For any other
// clause, it returns the zero value.
func (c Clause) Column() Column {
	s := c.Definition
	switch c.Op {
	case AddColumn, ModifyColumn:
	case AlterColumn:
		s = c.Tokens.From(c.Tokens.Skip(1, "column"))
	default:
		return Column{}
	}
	has := func(words ...string) bool { return s.Find(1, words...) >= 0 }
	column := Column{
		Name: s.At(0).Value(), ReadsClock: has("current_timestamp", "now", "localtime", "localtimestamp"),
		Generated: has("as"), Stored: has("stored"), AutoIncrement: has("auto_increment", "serial"), Key: has("key"), HasSRID: has("srid"),
	}
	if c.Op != AlterColumn {
		column.Type = s.At(1).Lower()
	}
	for at := s.Find(1, "default"); at >= 0; at = s.Find(at+1, "default") {
		column.DefaultExpression = column.DefaultExpression || s.Is(at+1, "(")
		if value := s.At(at + 1); value.Kind == sqltext.String {
			column.DefaultString = value.Text
		}
	}
	return column
}

// KeyPart is one part of an index: a column, or an expression.
type KeyPart struct {
	// Column is empty for a functional key part.
	Column string
	// Prefix is the indexed length of the column, or 0 for all of it.
	Prefix int
	// MultiValued is set for CAST(... AS type ARRAY).
	MultiValued bool

	expression sqltext.Tokens
}

// Expression returns the expression of a functional key part from the text of its statement. For a
// multi-valued one, it returns the expression for the array.
func (p KeyPart) Expression(text string) string {
	if len(p.expression) == 0 {
		return ""
	}
	return text[p.expression[0].From:p.expression[len(p.expression)-1].To()]
}

// KeyParts returns the parts of the index or foreign key that a clause adds, or nil if there are
// none.
func (c Clause) KeyParts() (parts []KeyPart) {
	s := c.Definition
	open := s.Find(0, "(")
	if open < 0 || !slices.Contains([]Op{AddIndex, AddSearchIndex, AddUniqueKey, AddPrimaryKey, AddForeignKey}, c.Op) {
		return nil
	}
	for _, part := range s[open+1 : max(open+1, s.SkipParentheses(open)-1)].Split(",") {
		parts = append(parts, keyPart(part))
	}
	return parts
}

func keyPart(s sqltext.Tokens) (p KeyPart) {
	if s.At(0).IsName() {
		p.Column = s[0].Value()
		p.Prefix, _ = strconv.Atoi(s.At(2).Text) // 0 if there is no length
		return p
	}
	p.expression = s[:s.SkipParentheses(0)]
	if as := s.Find(3, "as"); s.Match(0, "(", "cast", "(") && as > 0 && s.Find(as, "array") > 0 {
		p.expression, p.MultiValued = s[3:as], true
	}
	return p
}

// Keyword returns the first word of a clause in lowercase. It returns "" for a clause that adds a
// column, which can begin with that column's name.
func (c Clause) Keyword() string {
	if c.Op == AddColumn || c.Tokens[0].Kind != sqltext.Word {
		return ""
	}
	return c.Tokens[0].Lower()
}

// IsOnly reports whether a clause consists of nothing but an option and its value, which must be in
// lowercase. The value of an option such as FORCE is "".
func (c Clause) IsOnly(option, value string) bool {
	s, at := c.Tokens, c.Tokens.Skip(1, "=")
	return c.Keyword() == option && len(s) <= at+1 && s.At(at).Lower() == value
}

// Repartitions reports whether partitioning options end the clause. No comma precedes them.
func (c Clause) Repartitions() bool { return c.Tokens.Find(0, "partition", "partitioning") >= 0 }

// Option returns the tokens of a table option in CREATE TABLE or ALTER TABLE, from its name to its
// value, or nil. The statement must have been parsed from s.
func (d Statement) Option(s sqltext.Tokens, name string) sqltext.Tokens {
	var lists []sqltext.Tokens
	if d.Is(Create, Table) {
		if query := s.Find(d.Next, "select", "table", "values", "with", "like"); query >= 0 {
			s = s[:query]
		}
		lists = append(lists, s.From(d.Next))
	}
	for _, c := range d.Clauses {
		if c.Op == Other && d.Verb == Alter {
			lists = append(lists, c.Tokens)
		}
	}
	for _, list := range lists {
		if at := list.Find(0, name); at >= 0 {
			return list[at:min(list.Skip(at+1, "=")+1, len(list))]
		}
	}
	return nil
}
