package statement

import (
	"maps"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// facts is what has certainly happened on every path to a statement.
type facts struct {
	values    Effects         // such as ReadsRowCount, if that value has been set
	variables map[string]bool // the assigned user variables
	inserts   []*PlainInsert  // one of them has succeeded
}

func (f facts) clone() facts {
	f.variables = maps.Clone(f.variables)
	return f
}

// meet returns the facts where two paths join. It modifies the receiver's map.
func (f facts) meet(other facts) facts {
	f.values &= other.values
	maps.DeleteFunc(f.variables, func(name string, _ bool) bool { return !other.variables[name] })
	if len(f.inserts) == 0 || len(other.inserts) == 0 {
		f.inserts = nil
		return f
	}
	for _, insert := range other.inserts {
		if !slices.Contains(f.inserts, insert) {
			f.inserts = append(slices.Clip(f.inserts), insert)
		}
	}
	return f
}

// block is a compound statement that has not ended yet.
type block struct {
	label    string
	entry    facts
	branches []facts // at the ends of the earlier branches
	handler  bool    // it is the body of a handler
	// exhaustive is set if one of the branches runs to its end, unless an enclosing block is left.
	exhaustive bool
	temporary  []Table // created in the current branch, and not dropped yet
}

// flow follows the order of a text's statements; see Inputs.
type flow struct {
	Inputs
	known   facts
	blocks  []block
	effects Effects // KeepsTemporaryTables and HandlesErrors
	// doubtful is set if a statement may have been skipped, although the next one runs.
	doubtful  bool
	rebound   bool    // a table's name may no longer mean what it did before the text
	temporary []Table // all that the text creates or drops
}

func newFlow() *flow {
	return &flow{known: facts{variables: map[string]bool{}}, blocks: make([]block, 1)}
}

// bodyStarts are the keywords by which the first statement of a program or a handler is found.
var bodyStarts = slices.Concat(verbs, []string{"begin", "if", "case", "loop", "while", "repeat", "return", "set", "do", "with", "get", "signal", "resignal"})

// skipToBody returns the tokens from the first such keyword or its label.
func (f *flow) skipToBody(t sqltext.Tokens) sqltext.Tokens {
	at := t.Find(0, bodyStarts...)
	for t.Is(at, "set") && t.Is(at-1, "character", "char", "returns") {
		at = t.Find(at+1, bodyStarts...)
	}
	if t.Is(at-1, ":") {
		at -= 2
	}
	f.expressions(t[:max(at, 0)])
	return t.From(at)
}

// program follows a definition from the end of its name or its parameters.
func (f *flow) program(t sqltext.Tokens) {
	for i, s := range t.Parts() {
		if i == 0 {
			s = f.skipToBody(s)
		}
		for len(s) > 0 {
			s = f.step(s)
		}
	}
	f.leave("")
	if len(f.blocks) != 1 {
		f.giveUp()
	}
}

func (f *flow) giveUp() {
	f.AnyVariable = true
	f.Values = ReadsInsertID | ReadsRowCount | ReadsFoundRows
	f.effects = KeepsTemporaryTables | HandlesErrors
}

func (f *flow) innermost() *block { return &f.blocks[len(f.blocks)-1] }

// step consumes a clause of a compound statement, or a simple statement, and returns the remaining tokens.
func (f *flow) step(s sqltext.Tokens) sqltext.Tokens {
	label := ""
	if s.Is(1, ":") {
		label, s = s[0].Lower(), s[2:]
	}
	if s.Is(0, "begin", "loop", "repeat", "while", "if", "case") {
		f.blocks = append(f.blocks, block{label: label, entry: f.known.clone(), exhaustive: s.Is(0, "case")})
	}
	switch {
	case s.Is(0, "begin", "loop", "repeat"):
		return s[1:]
	case s.Is(0, "while", "if", "case"):
		return f.condition(s)
	case s.Is(0, "elseif", "when"):
		f.endBranch()
		return f.condition(s)
	case s.Is(0, "else"):
		f.endBranch()
		f.innermost().exhaustive = true
		return s[1:]
	case s.Is(0, "end", "until"):
		f.expressions(s)
		f.endBlock()
	case s.Is(0, "declare") && s.Match(2, "handler", "for"):
		return f.handler(s)
	default:
		f.statement(s)
	}
	if f.innermost().handler {
		f.endBlock()
	}
	return nil
}

// condition consumes a clause up to its THEN or DO.
func (f *flow) condition(s sqltext.Tokens) sqltext.Tokens {
	keyword, cases := "then", 0
	if s.Is(0, "while") {
		keyword = "do"
	}
	for at := s.Find(1, keyword, "case", "end"); at > 0; at = s.Find(at+1, keyword, "case", "end") {
		switch {
		case s.Is(at, "case"):
			cases++
		case s.Is(at, "end"):
			cases--
		case cases == 0:
			f.expressions(s[:at])
			return s[at+1:]
		}
	}
	f.giveUp()
	return nil
}

func (f *flow) handler(s sqltext.Tokens) sqltext.Tokens {
	if !s.Match(1, "continue", "handler", "for", "not", "found") || s.Is(6, ",") {
		f.effects |= HandlesErrors
		f.doubtful = f.doubtful || s.Is(1, "continue")
	}
	f.blocks = append(f.blocks, block{entry: f.known.clone(), handler: true})
	return f.skipToBody(s[3:])
}

func (f *flow) endBranch() {
	b := f.innermost()
	if len(f.blocks) == 1 {
		f.giveUp()
		return
	}
	if len(b.temporary) > 0 {
		f.effects |= KeepsTemporaryTables
	}
	b.branches = append(b.branches, f.known)
	f.known = b.entry.clone()
}

func (f *flow) endBlock() {
	f.endBranch()
	if len(f.blocks) == 1 {
		return
	}
	if b := f.innermost(); b.exhaustive {
		f.known = b.branches[0]
		for _, branch := range b.branches[1:] {
			f.known = f.known.meet(branch)
		}
	}
	f.blocks = f.blocks[:len(f.blocks)-1]
}

// leave notes a jump out of the block with the given label, or out of all blocks.
func (f *flow) leave(label string) {
	for _, b := range slices.Backward(f.blocks) {
		if len(b.temporary) > 0 {
			f.effects |= KeepsTemporaryTables
		}
		if label != "" && b.label == label {
			return
		}
	}
}

// statement follows a simple statement.
func (f *flow) statement(s sqltext.Tokens) {
	for _, name := range f.expressions(s) {
		if !f.doubtful {
			f.known.variables[name] = true
		}
	}
	switch {
	case s.Is(0, "select"):
		f.known.values |= ReadsRowCount | ReadsFoundRows
	case s.Is(0, "insert", "replace", "update", "delete"):
		f.known.values |= ReadsRowCount
		f.insert(ParsePlainInsert(s))
	case s.Is(0, "leave", "iterate"):
		f.leave(s.At(1).Lower())
	case s.Is(0, "return"):
		f.leave("")
	case s.Is(0, "use"):
		f.rebound = true
	case s.Is(0, "create", "drop", "alter", "rename"):
		f.definition(s)
	}
}

func (f *flow) insert(p *PlainInsert) {
	if p == nil || p.rows == nil || f.doubtful || f.rebound {
		return
	}
	_, name, _ := p.Table.QualifiedName(0)
	if !slices.ContainsFunc(f.temporary, func(t Table) bool { return strings.EqualFold(t.Name, name) }) {
		f.known.inserts = []*PlainInsert{p}
	}
}

func (f *flow) definition(t sqltext.Tokens) {
	var s Statement
	s.describeDDL(t)
	f.rebound = f.rebound || !t.Is(1, "temporary")
	f.doubtful = f.doubtful || t.DefinesProgram()
	f.temporary = append(f.temporary, s.Tables...)
	b := f.innermost()
	switch s.Kind {
	case CreateTemporary:
		b.temporary = append(b.temporary, s.Tables...)
	case DropTable:
		b.temporary = slices.DeleteFunc(b.temporary, func(t Table) bool { return slices.Contains(s.Tables, t) })
	case RenameTable:
		f.effects |= KeepsTemporaryTables
	default:
	}
}
