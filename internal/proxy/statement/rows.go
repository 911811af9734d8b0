package statement

import (
	"cmp"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

// A statement that reads "FROM orders WHERE id = 7" depends only on the rows that have that ID. If
// no transaction has changed such a row, before or after its change, then the statement finds the
// same rows again, however busy the table is. That holds for any column, whether or not it is a
// key.

// Rows stands for the rows of a table that satisfy all conditions. Without any, it is the whole
// table.
type Rows struct {
	Object
	Where []Condition
}

// PastRead is a read that has seen all transactions up to a log position.
type PastRead struct {
	Rows
	After uint64
}

// Condition requires a column to equal one of several constants.
type Condition struct {
	Column string // in lowercase
	Values []Constant
}

// Constant is an integer, or a string of printable ASCII characters.
type Constant struct {
	Text     string
	IsString bool
}

// IsInteger reports whether the constant is an integer, or the decimal form of one.
func (c Constant) IsInteger() bool {
	digits := strings.TrimPrefix(c.Text, "-")
	return digits != "" && strings.Trim(digits, "0123456789") == ""
}

// Bindings is what the constants of a client's statement depend on, apart from its text.
type Bindings struct {
	Parameters []wire.Parameter
	// PlainStrings is set if the session's character sets read ASCII bytes as ASCII characters.
	PlainStrings bool
}

// conditionReader finds the conditions of one statement. A nil reader finds none. That suits a
// stored program, in which a local variable can have the name of a column.
type conditionReader struct {
	plainStrings bool
	parameters   map[int]wire.Parameter // by the offset of the question mark
	blocks       map[*syntax.QueryBlock][]syntax.Equality
}

func newConditionReader(t sqltext.Tokens, b Bindings) *conditionReader {
	r := &conditionReader{plainStrings: b.PlainStrings, parameters: map[int]wire.Parameter{}, blocks: map[*syntax.QueryBlock][]syntax.Equality{}}
	for _, token := range t {
		if len(b.Parameters) > 0 && token.Is("?") {
			r.parameters[token.From], b.Parameters = b.Parameters[0], b.Parameters[1:]
		}
	}
	return r
}

// rowsOf returns the rows of a table on which the result of its query block can depend.
func (r *conditionReader) rowsOf(t *syntax.Table) Rows {
	rows := Rows{Object: ObjectOf(t.Schema, t.Name.Name)}
	if r == nil || t.Block == nil {
		return rows
	}
	terms, known := r.blocks[t.Block]
	if !known {
		terms = t.Block.Equalities()
		r.blocks[t.Block] = terms
	}
	for _, term := range terms {
		if c, ok := r.condition(term, t); ok {
			rows.Where = append(rows.Where, c)
		}
	}
	return rows
}

// condition reads a comparison with constants, if the column can only be the table's.
func (r *conditionReader) condition(term syntax.Equality, t *syntax.Table) (c Condition, ok bool) {
	if !isColumnOf(term.Column, t) {
		return c, false
	}
	c.Column = term.Name()
	for _, value := range term.Values {
		constant, ok := r.constant(value)
		if !ok {
			return c, false
		}
		c.Values = append(c.Values, constant)
	}
	return c, true
}

// valueKeywords are the reserved words that are an expression by themselves.
var valueKeywords = strings.Fields(`true false null current_user current_date current_time current_timestamp localtime localtimestamp
	utc_date utc_time utc_timestamp`)

// isColumnOf reports whether a name refers to the table, provided that the table has such a column.
func isColumnOf(name sqltext.Tokens, t *syntax.Table) bool {
	column := name.At(len(name) - 1)
	if !column.IsName() || NameOf(column.Value()) == nonASCII {
		return false
	}
	qualifies := func(i int, want string) bool { return name[i].IsName() && name[i].Value() == want && name.Is(i+1, ".") }
	switch len(name) {
	case 1:
		return t.Block.Joined == 1 && !column.Is(valueKeywords...)
	case 3:
		return qualifies(0, cmp.Or(t.Alias, t.Name.Name))
	case 5:
		return t.Alias == "" && qualifies(0, t.Schema) && qualifies(2, t.Name.Name)
	}
	return false
}

func (r *conditionReader) constant(value sqltext.Tokens) (c Constant, ok bool) {
	switch last := value.At(len(value) - 1); {
	case last.Kind == sqltext.Number && len(value) == 1:
		c = Constant{Text: last.Text}
	case last.Kind == sqltext.Number && len(value) == 2 && value.Is(0, "-"):
		c = Constant{Text: "-" + last.Text}
	case len(value) != 1:
	case last.Kind == sqltext.String:
		c = Constant{last.Value(), true}
	case last.Is("?"):
		if p, bound := r.parameters[last.From]; bound {
			c = constantOf(p)
		}
	}
	if !c.IsString {
		return c, c.IsInteger()
	}
	return c, r.plainStrings && !slices.ContainsFunc([]byte(c.Text), func(b byte) bool { return b < ' ' || b > '~' })
}

// constantOf returns the zero value for a parameter that is neither an integer nor a string.
func constantOf(p wire.Parameter) Constant {
	switch literalLike(p).Kind {
	case sqltext.Number:
		return Constant{Text: integerText(p)}
	case sqltext.String:
		value := wire.Cursor{Rest: p.Value}
		text := value.LenencBytes()
		if !value.Bad && len(value.Rest) == 0 {
			return Constant{string(text), true}
		}
	}
	return Constant{}
}

// appendInSchema appends rows, and gives the unqualified tables a default schema.
func appendInSchema(list, rows []Rows, defaultSchema string) []Rows {
	schema := ObjectOf(defaultSchema, "").Schema
	for _, r := range rows {
		r.Schema = cmp.Or(r.Schema, schema)
		// With lower_case_table_names, the server can turn another letter into an ASCII one.
		if r.Schema == nonASCII || r.Name == AnyTable.Name {
			r.Schema = AnySchema
		}
		list = append(list, r)
	}
	return list
}

// compactRows removes repeated mentions of whole tables.
func compactRows(rows []Rows) []Rows {
	seen := map[Object]bool{}
	return slices.Clip(slices.DeleteFunc(rows, func(r Rows) bool {
		repeated := seen[r.Object]
		seen[r.Object] = repeated || r.Where == nil
		return repeated
	}))
}
