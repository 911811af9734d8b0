package statement

import (
	"maps"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/internal/sql/syntax"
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
	label     string
	temporary []Table // created in the current branch, and not dropped yet
	handler   bool    // it is the body of a handler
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

// program follows the body of a definition.
func (f *flow) program(definition *syntax.Statement) {
	if body := definition.Body(); body != nil {
		f.nested(body)
	}
	f.leave("")
	if definition.Unknown {
		f.giveUp()
	}
}

func (f *flow) giveUp() {
	f.AnyVariable = true
	f.Values = ReadsInsertID | ReadsRowCount | ReadsFoundRows
	f.effects = KeepsTemporaryTables | HandlesErrors
}

func (f *flow) innermost() *block { return &f.blocks[len(f.blocks)-1] }

// nested follows a statement of a program.
func (f *flow) nested(s *syntax.Statement) {
	switch s.Kind {
	case syntax.Handler:
		continues := s.Tokens.Is(1, "continue")
		if conditions := s.Branches[0].Condition; !continues || len(conditions) != 2 || !conditions.Match(0, "not", "found") {
			f.effects |= HandlesErrors
			f.doubtful = f.doubtful || continues
		}
		f.compound(s)
	case syntax.Block, syntax.Conditional, syntax.Loop:
		f.compound(s)
	default:
		f.statement(s)
	}
}

// compound follows the branches of a statement. What they establish holds afterward only if one of
// them always runs to its end, unless an enclosing block is left.
func (f *flow) compound(s *syntax.Statement) {
	f.blocks = append(f.blocks, block{label: s.Label, handler: s.Kind == syntax.Handler})
	entry := f.known.clone()
	var ends []facts
	for _, branch := range s.Branches {
		f.branch(branch, s.Tokens.Is(0, "repeat"))
		ends, f.known = append(ends, f.known), entry.clone()
	}
	f.blocks = f.blocks[:len(f.blocks)-1]
	if s.Kind == syntax.Conditional && (s.Tokens.Is(0, "case") || s.Branches[len(s.Branches)-1].Condition == nil) {
		f.known = ends[0]
		for _, end := range ends[1:] {
			f.known = f.known.meet(end)
		}
	}
}

func (f *flow) branch(branch syntax.Branch, conditionFollows bool) {
	if !conditionFollows {
		f.condition(branch.Condition)
	}
	for _, s := range branch.Body {
		f.nested(s)
	}
	if conditionFollows {
		f.condition(branch.Condition)
	}
	if len(f.innermost().temporary) > 0 {
		f.effects |= KeepsTemporaryTables
	}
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
func (f *flow) statement(outline *syntax.Statement) {
	s := outline.Tokens
	for _, name := range f.expressions(outline) {
		if !f.doubtful {
			f.known.variables[name] = true
		}
	}
	switch {
	case s.Is(0, "select"):
		f.known.values |= ReadsRowCount | ReadsFoundRows
	case s.Is(0, "insert", "replace", "update", "delete"):
		f.known.values |= ReadsRowCount
		f.insert(PlainInsertOf(outline))
	case outline.Kind == syntax.Jump:
		f.leave(outline.Label)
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
