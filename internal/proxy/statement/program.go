package statement

import (
	"slices"

	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

// Program is stored code that runs when a statement refers to its name: a routine, a view, or a
// trigger. For a trigger, Name is derived from the trigger's table; see withTriggers.
type Program struct {
	Name     Name
	Effects  Effects
	Uses     []Name
	Assigned []string // the user variables that it may set
	// Overwritten is the part of Assigned that it may set although the variable is not NULL.
	Overwritten []string
	Inputs      *Inputs // can be nil
}

func (p Program) named(name Name) Program {
	p.Name = name
	return p
}

// Programs returns the stored programs that a DDL statement defines. RENAME TABLE a TO b is modeled
// as a new program b that uses a, so that b inherits the effects of a, which is a view or a table
// with triggers.
func Programs(text string, mode sqltext.Mode) (defined []Program) {
	d := ddl.ParseText(text, mode)
	name := d.Object()
	switch {
	case d.Verb == ddl.Drop:
		return nil
	case d.Kind == ddl.Table:
		for _, r := range d.Renames {
			p := Program{Name: NameOf(r.New.Name), Uses: []Name{NameOf(r.Old.Name)}}
			defined = append(append(defined, p), passTriggers(p, false)...)
		}
		return defined
	case d.Kind == ddl.Trigger:
		name = d.On
	case !d.Is(d.Verb, ddl.View, ddl.Procedure, ddl.Function):
		return nil
	}
	duality := false
	if d.Kind == ddl.View {
		text, duality = withoutDualityTags(text, mode)
	}
	p := scanBody(sqltext.NewLexer(text, mode), nil).named(NameOf(name.Name))
	tokens := sqltext.Tokenize(text, mode)
	// Remove two effects that do not matter to the program's caller. ReadsDiagnostics does not
	// matter, because a program starts with an empty diagnostics area. SetsInsertID matters only
	// for a view: functions and triggers cannot change the caller's LAST_INSERT_ID(), and every
	// CALL is already assumed to change that value.
	p.Effects &^= ReadsDiagnostics
	if d.Kind != ddl.View {
		p.Effects &^= SetsInsertID
		p.Effects |= SelectsSchema
		p.Uses = sortedNames(withTriggers(p.Uses))
	}
	outline := syntax.Parse(tokens)
	p.follow(tokens, outline, d)
	if duality {
		p.Inputs.Access.Targets = dualityTables(outline)
	}
	if d.Kind == ddl.Procedure {
		p.Inputs.FinalCommit = FinalCommit{finalCommitOf(outline), mode}
	}
	switch d.Kind {
	case ddl.Trigger:
		head := tokens[:max(tokens.Find(0, "each"), 0)]
		if hasWord(head, "insert") {
			p.Effects |= TriggersOnInsert
		}
		if hasWord(head, "insert") && hasWord(head, "before") {
			p.Inputs.NewColumns = newColumns(tokens)
		}
		return asTrigger(p, func(event string) bool { return hasWord(head, event) })
	case ddl.View:
		defined = append([]Program{p}, passTriggers(p, duality)...)
	default:
		defined = []Program{p, p.named(callClass(d.Kind == ddl.Procedure, p.Name == nonASCII))}
	}
	return append(defined, writers(d, outline, tokens, text, mode)...)
}

// writers returns the programs that say what a routine or view writes, and whether it can run elsewhere.
func writers(d ddl.Statement, outline *syntax.Statement, t sqltext.Tokens, text string, mode sqltext.Mode) (defined []Program) {
	var writer Program
	names := []Name{NameOf(d.Object().Name)}
	if d.Kind != ddl.View {
		names = appendCallNames(nil, d.Kind == ddl.Procedure, d.Object().Name)
	}
	writer.Effects, writer.Uses = writesOfProgram(outline, t.From(d.Next))
	if d.Kind != ddl.Procedure {
		writer.Effects |= portabilityOf(d.Kind == ddl.View, text, mode, d.Next)
		writer.Effects |= repetitionOfProgram(d.Kind == ddl.View, text, mode, d.Next)
	}
	for _, name := range names {
		defined = append(defined, writer.named(name))
	}
	return defined
}

// follow adds what depends on the order of the statements in a program's definition.
func (p *Program) follow(t sqltext.Tokens, outline *syntax.Statement, d ddl.Statement) {
	f := newFlow()
	body := t.From(t.SkipParentheses(d.Next))
	if d.Kind == ddl.Trigger {
		body = t.From(t.Find(0, "each"))
	}
	if d.Kind == ddl.View {
		f.condition(body)
	} else {
		f.program(outline)
	}
	f.Stored = true
	f.Routine = d.Kind == ddl.Procedure || d.Kind == ddl.Function
	f.Access = accessOfProgram(outline, body, d.Kind)
	if d.Kind == ddl.Procedure {
		f.Procedure = t.At(d.Next - 1).Lower()
		for _, parameter := range listAt(t, d.Next) {
			f.In = append(f.In, !parameter.Is(0, "out", "inout"))
			f.Out = append(f.Out, parameter.Is(0, "out"))
		}
	}
	if p.Effects&RunsDynamicSQL != 0 {
		f.giveUp()
		p.Effects |= SetsAnyVariable
	}
	if p.Effects&CreatesTemporaryTables != 0 && f.effects != 0 {
		p.Effects |= KeepsTemporaryTables
	}
	if f.AnyVariable || len(f.Variables)+len(f.Arguments) > 0 {
		p.Effects |= ReadsUserVariables
	}
	p.Effects |= f.effects & HandlesErrors
	p.Effects &^= (ReadsRowCount | ReadsFoundRows) &^ f.Values
	p.Inputs = new(f.Inputs)
}

func newColumns(t sqltext.Tokens) (columns []string) {
	for i := range t {
		if t.Is(i, ".") && t.At(i-1).Lower() == "new" {
			columns = append(columns, t.At(i+1).Lower())
		}
	}
	return columns
}

func nameAt(t sqltext.Tokens, i int) Name {
	_, name, _ := t.QualifiedName(i)
	return NameOf(name)
}

// body finds the effects of a stored program's body. It recognizes statements by their keywords,
// wherever the keywords appear.
type body struct {
	scanner
	effects  Effects
	produced Effects // values, such as ROW_COUNT(), that earlier statements of the body have certainly set
	pending  Effects // values that the current statement sets
	locals   NameSet // words that may be parameters or local variables
	declares bool    // the scanner is inside a DECLARE statement or a parameter list
	sets     bool    // the scanner is inside a SET statement
	prepares bool
	null     string // the user variable that was NULL when the current branch began
}

// scanBody scans the rest of a text as the body of a stored program. The parameter head holds the tokens
// that have already been read.
func scanBody(l sqltext.Lexer, head sqltext.Tokens) (p Program) {
	b := body{scanner: scanner{lexer: l}, declares: head == nil}
	for _, t := range head {
		b.locals.Add(NameOf(t.Value()))
	}
	for b.advance(); b.token.Kind != sqltext.End; b.advance() {
		b.current = Statement{}
		b.inspect()
		b.keyword()
		b.branch()
		if b.sets && b.previous.Is("set", ",") {
			b.assignment()
		}
		if b.declares && b.token.IsName() {
			b.locals.Add(NameOf(b.token.Value()))
		}
		b.effects |= b.current.Effects &^ b.produced
		if b.current.Effects&SetsUserVariables != 0 && head == nil {
			b.effects |= SetsAnyVariable
		}
		for _, a := range b.current.Assigned {
			b.effects |= SetsUserVariables
			p.Assigned = append(p.Assigned, a.Name)
			if b.null == "" || a.Name != b.null {
				p.Overwritten = append(p.Overwritten, a.Name)
			}
		}
	}
	if b.unsure {
		b.effects = All
	}
	p.Effects, p.Uses = b.effects, sortedNames(b.names)
	return p
}

// branch follows IF @v IS NULL THEN, up to the first word that may end that branch.
func (b *body) branch() {
	if b.token.Is("end", "else", "elseif") {
		b.null = ""
	}
	if !b.token.Is("if", "elseif") || b.previous.Is(".", "@") {
		return
	}
	const longest = 8 // the number of tokens in (ISNULL(@v)) THEN
	ahead := b.lexer
	switch t := slices.DeleteFunc(ahead.Take(longest), func(t sqltext.Token) bool { return t.Is("(", ")") }); {
	case t.Is(0, "@") && t.Match(2, "is", "null", "then"):
		b.null = t[1].Lower()
	case t.Match(0, "isnull", "@") && t.Is(3, "then"):
		b.null = t[2].Lower()
	}
}

func (b *body) keyword() {
	t, ahead := b.token, b.lexer
	if t.Is("kill") && !b.previous.Is(".", "@") {
		b.effects |= Kills
	} else if t.Kind == sqltext.String && sqltext.Head(t.Value(), ahead.Mode, 1).Is(0, "kill") {
		b.effects |= QuotesKill
	}
	if (t.Kind != sqltext.Word && !t.Is(";")) || b.previous.Is(".", "@") {
		return
	}
	switch next := ahead.Next(); {
	case t.Is(";"):
		b.produced |= b.pending
		b.pending = 0
		b.outputs = false
		b.into = false
		b.declares = false
		b.sets = false
	case t.Is("end", "else", "elseif", "when") && b.previous.Is(";"): // a conditional branch ends here, so its statements are not certain to have run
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
		b.prepares = b.prepares || (t.Is("prepare") && !b.previous.Is("deallocate", "drop"))
		b.effects |= b.sessionStatement(t, next)
	}
}

// sessionStatement returns how a statement affects the session. The arguments are the statement's
// first two tokens.
func (b *body) sessionStatement(t, next sqltext.Token) Effects {
	switch {
	case t.Is("execute") && next.Is("on"): // the name of a privilege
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

// assignment checks whether the current token begins an assignment in a SET statement or a SET
// clause. If the assignment changes a user variable, a system variable or the role, it records that
// effect.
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
