package statement

import (
	"strings"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// Shape is a hash of what a fingerprint omits although it decides whether a statement is valid: the types of the
// literals, and which names are quoted. It is the same on all members.
type Shape uint64

// With adds a text to the hash, in the manner of FNV-1a.
func (h Shape) With(text string) Shape {
	const prime = 1099511628211
	for i := range len(text) {
		h = (h ^ Shape(text[i])) * prime
	}
	return (h + 1) * prime
}

// ShapeOf returns the shape of the lexer's text. It does not grow with lists whose elements are alike.
func ShapeOf(lexer sqltext.Lexer) (sum Shape) {
	seen := map[Shape]bool{}
	var name, previous Shape
	for t := lexer.Next(); t.Kind != sqltext.End; t = lexer.Next() {
		class := classOf(t)
		if h := (name + previous).With(class); !seen[h] {
			seen[h] = true
			sum += h
		}
		previous = Shape(0).With(class)
		if t.IsName() && !t.Is("null") {
			name = previous
		}
	}
	return sum
}

// classOf returns a literal of the same type for a literal, and the text of any other token.
func classOf(t sqltext.Token) string {
	switch {
	case t.Kind == sqltext.String && len(t.Text) == len("''"):
		return "''"
	case t.Kind == sqltext.String:
		return "'11'" // also valid after X and B
	case t.Kind != sqltext.Number:
		return t.Text
	case strings.ContainsAny(t.Text, "xb"):
		return "0x31"
	case strings.ContainsAny(t.Text, ".eE"):
		return "1.1"
	}
	return "1"
}

// StandIn returns a statement with the same syntax, names and types, for one that is too long or too secret to
// leave its session. It has no comments, no long literals, and only two alike among the rows of VALUES and the elements of
// an IN list. With secret, all literals are replaced, except for the numbers of a table's definition.
func StandIn(s *sqltext.Statement, secret bool) string {
	const longLiteral = 256
	head := s.Head(4)
	definesTable := head.Is(head.Object(), "table")
	w := standInWriter{lists: []standInList{{}}}
	for t := range s.All() {
		if t.Kind == sqltext.Quoted && t.Text[0] == '"' && secret && s.Doubts&sqltext.DoubtQuotes != 0 {
			t.Kind = sqltext.String
		}
		definesTable = definesTable && !t.Is("select", "aes_encrypt", "aes_decrypt")
		text := t.Text
		if len(text) > longLiteral || (secret && !(definesTable && classOf(t) == "1")) {
			text = w.replacement(t)
		}
		w.add(t, text)
	}
	return string(w.out)
}

type standInWriter struct {
	out              []byte
	second, previous sqltext.Token
	lists            []standInList // the statement, and its open parentheses
}

type standInList struct {
	seen  map[Shape]int // nil unless elements may be omitted
	start int           // the offset of the current element
	shape Shape         // of the current element
}

func (w *standInWriter) replacement(t sqltext.Token) string {
	switch {
	case t.Kind != sqltext.String:
	case w.second.Is("identified") && w.previous.Is("with"): // the name of a plugin
		return t.Text
	case w.previous.Is("date"):
		return "'2001-01-01'"
	case w.previous.Is("timestamp"):
		return "'2001-01-01 00:00:00'"
	case w.previous.Is(">") && w.second.Is("-", ">"):
		return "'$'"
	}
	return classOf(t)
}

func (w *standInWriter) add(t sqltext.Token, text string) {
	if len(w.out) > 0 && t.From > w.previous.To() {
		w.out = append(w.out, ' ')
	}
	w.out = append(w.out, text...)
	last := len(w.lists) - 1
	l := &w.lists[last]
	l.shape = l.shape.With(classOf(t))
	switch {
	case t.Is("(") && w.previous.Is("in"):
		w.lists = append(w.lists, standInList{seen: map[Shape]int{}, start: len(w.out)})
	case t.Is("("):
		w.lists = append(w.lists, standInList{})
	case t.Is(")") && last > 0:
		w.lists[last-1].shape += l.shape
		w.lists = w.lists[:last]
	case t.Is("values") && last == 0:
		*l = standInList{seen: map[Shape]int{}, start: len(w.out)}
	case t.Is("select", "with", "update"):
		l.seen = nil
	case t.Is(",") && l.seen != nil:
		l.seen[l.shape]++
		if l.seen[l.shape] > 1 {
			w.out = w.out[:l.start]
		}
		l.start, l.shape = len(w.out), 0
	}
	w.second, w.previous = w.previous, t
}
