package fingerprint

import (
	"bytes"
	"strings"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// generalizer builds a general fingerprint. It differs from the exact one in these ways:
//
//   - TRUE and FALSE are literals, and so is DEFAULT in a row. Adjacent strings are one literal.
//   - An IN list has no consecutive equal elements, and more than two equal rows become two.
//   - The operator ! becomes NOT. With HIGH_NOT_PRECEDENCE, a digest text shows every NOT as !.
type generalizer struct {
	lists   []list // the open parentheses, the innermost last
	differs bool   // the exact fingerprint may be another one
}

// list holds positions in a form.
type list struct {
	start             int // of the opening parenthesis, or of ROW before it
	previous, current int // of the last two elements; previous is 0 if there is none
	in                bool
}

func (g *generalizer) add(f form, t, following sqltext.Token) form {
	switch {
	case (t.Kind == sqltext.String || t.Is("?")) && f.ends(" ? "):
		g.differs = true
		return f
	case t.Kind == sqltext.Symbol:
		return g.addSymbol(f, t, following)
	case isBoolean(t) && !f.ends(" is ") && !f.ends(" is not ") && !f.ends(" . ") && !following.Is("."),
		t.Is("default") && following.Is(",", ")") && (f.ends(" ( ") || f.ends(" , ")):
		g.differs = true
		return f.addValue()
	}
	return f.add(t)
}

// isBoolean ignores quotes, because the exact fingerprint does not keep them.
func isBoolean(t sqltext.Token) bool {
	return t.Is("true", "false") || (t.Kind == sqltext.Quoted && (strings.EqualFold(t.Value(), "true") || strings.EqualFold(t.Value(), "false")))
}

func (g *generalizer) addSymbol(f form, t, following sqltext.Token) form {
	switch {
	case t.Text == "!" && !following.Is("="):
		g.differs = true
		return append(f, "not "...)
	case t.Text == "(":
		l := list{start: len(f), current: len(f) + len("( "), in: f.ends(" in ")}
		if f.ends(" row ") {
			l.start -= len("row ")
		}
		g.lists = append(g.lists, l)
	case len(g.lists) == 0:
	case t.Text == ",":
		f = g.endElement(f)
	case t.Text == ")":
		return g.endList(g.endElement(f).add(t))
	}
	return f.add(t)
}

// endElement drops the last element of an IN list if it equals the one before it.
func (g *generalizer) endElement(f form) form {
	const separator = len(", ")
	l := &g.lists[len(g.lists)-1]
	switch {
	case !l.in:
	case l.current > len(f): // addValue has dropped the element
	case l.previous > 0 && bytes.Equal(f[l.previous:l.current-separator], f[l.current:]):
		// The exact fingerprint does the same to a list of nothing but literals.
		g.differs = g.differs || !f.ends(" in ( ? , ? ")
		f = f[:l.current-separator]
	default:
		g.differs = g.differs || l.previous > 0 // literals may have been dropped before this element
		l.previous = l.current
	}
	l.current = len(f) + separator
	return f
}

// endList drops the row that has just ended if the two rows before it are equal to it.
func (g *generalizer) endList(f form) form {
	start := g.lists[len(g.lists)-1].start
	g.lists = g.lists[:len(g.lists)-1]
	if start >= len(f) { // reduceList has dropped the row
		return f
	}
	rest, row := f[:start], f[start:]
	for range 2 {
		if !rest.ends(" , ") || !bytes.HasSuffix(rest[:len(rest)-len(", ")], row) {
			return f
		}
		rest = rest[:len(rest)-len(", ")-len(row)]
	}
	g.differs = true
	return f[:start-len(", ")]
}
