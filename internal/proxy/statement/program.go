package statement

import (
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/sqltext"
)

// Program is code that runs when a statement uses a name: a routine, a view, or a trigger of a table.
type Program struct {
	Name    Name
	Effects Effects
	Uses    []Name
}

// maxHead exceeds the number of tokens before the body of a view or a trigger.
const maxHead = 48

// Programs returns the programs that a DDL statement defines. A renamed table or view is a program
// that uses its former name. Relevant is also set if the statement can remove a program.
func Programs(text string, mode sqltext.Mode) (defined []Program, relevant bool) {
	var head sqltext.Tokens
	l := sqltext.NewLexer(text, mode)
	for t := l.Next(); t.Kind != sqltext.End && len(head) < maxHead; t = l.Next() {
		head = append(head, t)
	}
	object := head.Object()
	name := object + 1
	for head.Is(name, "if", "not", "exists") {
		name++
	}
	switch {
	case head.Is(0, "drop"):
		return nil, head.Is(object, "table", "tables", "view", "trigger", "procedure", "function", "database", "schema")
	case head.Is(0, "rename") && !head.Is(1, "user"), head.Is(0, "alter") && head.Is(object, "table"):
		defined = renamed(sqltext.Tokenize(text, mode))
		return defined, len(defined) > 0
	case head.Is(object, "trigger"):
		name = head.Find(name, "on") + 1
	case !head.Is(object, "view", "procedure", "function"):
		return nil, false
	}
	p := Program{Name: nameAt(head, name)}
	p.Effects, p.Uses = bodyEffects(sqltext.NewLexer(text, mode), nil)
	// A program starts with an empty diagnostics area. Only a procedure keeps its insert ID, and
	// every CALL is assumed to change that.
	p.Effects &^= ReadsDiagnostics | SetsInsertID
	defined = []Program{p}
	if head.Is(object, "procedure", "function") {
		defined = append(defined, Program{callClass(head.Is(object, "procedure"), p.Name == nonASCII), p.Effects, p.Uses})
	}
	return defined, true
}

func nameAt(t sqltext.Tokens, i int) Name { return NameOf(tableAt(t.From(i)).Name) }

func renamed(t sqltext.Tokens) (programs []Program) {
	for _, clause := range t.From(2).Split(",") {
		from, to := nameAt(clause, 0), clause.Find(0, "to")+1
		if t.Is(0, "alter") {
			if from, to = nameAt(t, 2), clause.Find(0, "rename")+1; to > 0 && clause.Is(to, "to", "as", "=") {
				to++
			}
		}
		if to > 0 && !clause.Is(to, "column", "index", "key") {
			programs = append(programs, Program{Name: nameAt(clause, to), Uses: []Name{from}})
		}
	}
	return programs
}

// body finds the effects of compound statements. It recognizes statements by their keywords, wherever
// these appear.
type body struct {
	scanner
	effects  Effects
	produced Effects // values that certainly come from the body itself
	pending  Effects // values that the current statement produces
	locals   NameSet // words that may be parameters or local variables
	declares bool    // in a DECLARE or a parameter list
	sets     bool    // in a SET statement
	prepares bool
}

// bodyEffects scans the rest of a text. Head holds the tokens before it.
func bodyEffects(l sqltext.Lexer, head sqltext.Tokens) (Effects, []Name) {
	b := body{scanner: scanner{lexer: l}, declares: head == nil}
	for _, t := range head {
		b.locals.Add(NameOf(t.Value()))
	}
	for b.advance(); b.token.Kind != sqltext.End; b.advance() {
		b.current = Statement{}
		b.inspect()
		b.keyword()
		if b.sets && b.previous.Is("set", ",") {
			b.assignment()
		}
		if b.declares && b.token.IsName() {
			b.locals.Add(NameOf(b.token.Value()))
		}
		if b.effects |= b.current.Effects &^ b.produced; len(b.current.Assigned) > 0 {
			b.effects |= SetsUserVariables
		}
	}
	if b.unsure {
		b.effects = All
	}
	slices.Sort(b.names)
	return b.effects, slices.Clip(slices.Compact(b.names))
}

func (b *body) keyword() {
	t, ahead := b.token, b.lexer
	if t.Kind != sqltext.Word && !t.Is(";") || b.previous.Is(".", "@") {
		return
	}
	switch next := ahead.Next(); {
	case t.Is(";"):
		b.produced |= b.pending
		b.pending, b.outputs, b.into, b.declares, b.sets = 0, false, false, false, false
	case t.Is("end", "else", "elseif", "when") && b.previous.Is(";"): // the preceding statements may have been skipped
		b.produced = 0
	case t.Is("declare"):
		b.declares = !next.Is("continue", "exit")
	case t.Is("begin"):
		b.declares = false
	case t.Is("insert", "replace", "update", "delete") && !next.Is("(", "on"):
		b.pending |= ReadsRowCount
	case t.Is("select") && !b.declares && !b.previous.Is("("):
		b.pending |= ReadsRowCount | ReadsFoundRows
	case t.Is("set") && !b.previous.Is("character"):
		b.sets, b.declares = true, false
	case t.Is("call", "diagnostics", "load"):
		b.outputs = true
	default:
		b.prepares = b.prepares || t.Is("prepare") && !b.previous.Is("deallocate", "drop")
		b.effects |= b.sessionStatement(t, next)
	}
}

// sessionStatement returns the effects of a statement that begins with two tokens.
func (b *body) sessionStatement(t, next sqltext.Token) Effects {
	switch {
	case t.Is("execute", "prepare") && next.IsName() && !b.prepares, t.Is("language") && next.Is("javascript"):
		return All
	case t.Is("execute", "prepare") && next.IsName():
		return All &^ (ReadsPrepared | ReadsRowCount)
	case t.Is("temporary") && next.Is("table") && !b.previous.Is("drop"):
		return CreatesTemporaryTables
	case t.Is("savepoint"):
		return SetsSavepoint
	case t.Is("lock") && next.Is("instance"), t.Is("flush"), t.Is("handler") && b.previous.Is(";"):
		return TakesLocks
	}
	return 0
}

// assignment examines the first token of what may be an assignment in a SET statement or clause.
func (b *body) assignment() {
	t, ahead := b.token, b.lexer
	switch next := ahead.Next(); {
	case t.Is("@"):
		if ahead.Next().Is("=") {
			b.current.assign(Assignment{Name: next.Lower()})
		}
	case t.Is("role") && b.previous.Is("set") && !next.Is("=", ":="):
		b.effects |= SetsRole
	case t.Is("@@", "session", "local", "names", "character", "charset", "transaction"),
		b.pending == 0 && next.Is("=", ":=") && !b.locals.Has(NameOf(t.Value())):
		b.effects |= SetsSystemVariables
	}
}
