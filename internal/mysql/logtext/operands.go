package logtext

import (
	"strings"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// A value without its quotes, as in SET password = secret, is a valid column name until the server looks it up.

// HiddenName stands for a name that FailedDigest has removed.
const HiddenName = "`?`"

// FailedDigest returns the digest text of a failed statement without the names that may be values.
func FailedDigest(text string) string {
	tokens := sqltext.Tokenize(text, sqltext.Mode{})
	names := operands{tokens: tokens, writes: tokens.Is(0, "insert", "replace", "update", "create")}
	var b strings.Builder
	copied := 0
	for i, t := range tokens {
		if names.hides(i) && t.Kind == sqltext.Quoted { // a digest text quotes all names, but no keywords
			b.WriteString(text[copied:t.From] + HiddenName)
			copied = t.To()
		}
	}
	return b.String() + text[copied:]
}

// operands finds the names that stand where a statement usually has values. It leaves the names of tables and
// functions, and those of the columns that are selected, assigned or compared.
type operands struct {
	tokens sqltext.Tokens
	writes bool // the select list supplies the values of rows

	depth   int  // of parentheses
	inside  bool // an operand has begun, at the depth base
	base    int
	list    bool // commas do not end the operand
	between bool // the next AND does not end the operand
	clauses bool // the target of INSERT and its list of columns are over
	// outer holds the bases of the operands that a subquery has interrupted.
	outer []int
}

// hides must be called for each token in turn. It reports whether the token may be a value.
func (o *operands) hides(i int) bool {
	t, next := o.tokens[i], o.tokens.At(i+1)
	if o.tokens.Is(i-1, ".", "@") && t.IsName() {
		return o.inside
	}
	if o.follow(i) || !t.IsName() || next.Is("(") || t.Is(expressionWords...) {
		return false
	}
	return o.inside || (next.Is("=") && o.tokens.At(i+2).IsName() && MentionsSecret(o.tokens.At(i+2).Text))
}

var expressionWords = []string{"null", "true", "false", "default", "not", "is", "case", "end", "interval", "distinct", "asc", "desc", "off"}

// follow updates the state, and reports whether the token is part of the statement's structure.
func (o *operands) follow(i int) bool {
	switch t := o.tokens[i]; {
	case t.Is("("):
		o.depth++
		before := o.tokens.At(i - 1)
		if o.clauses && before.IsName() && !before.Is("from", "join", "where", "on", "and", "or", "not", "using", "as") {
			o.begin(true)
		}
	case t.Is(")"):
		o.closeParenthesis()
	case t.Is("=", ":=", "<", ">", "like", "regexp", "rlike", "when", "then", "else", "between"):
		o.between = o.between || t.Is("between")
		o.begin(false)
	case t.Is("values"), t.Is("value") && !o.clauses && o.depth == 0:
		o.clauses = true
		o.begin(true)
	case t.Is("and") && o.between:
		o.between = false
	case t.Is(",", "and", "or"):
		o.inside = o.inside && (o.list || o.depth > o.base)
	case t.Is("select"):
		o.clauses = true
		if o.writes {
			o.begin(true)
		}
	case t.Is("from", "join", "left", "right", "inner", "cross", "where", "on", "set", "group", "order", "having", "limit", "union", "for", "update", "lock"):
		o.beginClause(i)
	default:
		o.clauses = o.clauses || t.Is("call", "do")
		return false
	}
	return true
}

func (o *operands) begin(list bool) {
	if !o.inside {
		o.inside = true
		o.base, o.list = o.depth, list
	}
}

func (o *operands) beginClause(i int) {
	if o.tokens.Is(i, "left", "right") && o.tokens.Is(i+1, "(") {
		return
	}
	if o.inside && o.depth > o.base {
		o.outer = append(o.outer, o.base)
	}
	o.inside, o.clauses = false, true
}

func (o *operands) closeParenthesis() {
	o.depth--
	o.inside = o.inside && o.depth >= o.base
	if last := len(o.outer) - 1; last >= 0 && !o.inside {
		o.begin(true)
		o.base, o.outer = o.outer[last], o.outer[:last]
	}
}
