package rewrite

import (
	"slices"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

// StepKind says how the parts of a Step are executed.
type StepKind uint8

// The kinds of steps.
const (
	Simple   StepKind = iota // a statement or a condition, without parts
	Sequence                 // all parts, in order
	Choice                   // exactly one part
	Loop                     // all parts, any number of times
	Handler                  // all parts, after any later statement of the enclosing sequence
)

// Step is a statement of a stored program.
type Step struct {
	Kind   StepKind
	Tokens sqltext.Tokens // of a simple step
	Label  string         // in lowercase
	Parts  []Step
}

// Steps returns the structure of a stored program's body; see Body. What cannot be read becomes
// simple steps.
func Steps(body sqltext.Tokens) []Step {
	s := syntax.ParseBody(body)
	steps := []Step{stepsIn(body).statement(s)}
	if s.Unknown && len(s.Tokens) > 0 {
		for _, part := range body[indexOf(body, s.Tokens)+len(s.Tokens):].Parts() {
			steps = append(steps, Step{Tokens: part})
		}
	}
	return steps
}

// indexOf returns the index at which a nonempty part of the tokens begins.
func indexOf(all, part sqltext.Tokens) int {
	i, _ := slices.BinarySearchFunc(all, part[0].From, func(t sqltext.Token, from int) int { return t.From - from })
	return i
}

// stepsIn converts the outline of the body that it holds.
type stepsIn sqltext.Tokens

func (body stepsIn) statement(s *syntax.Statement) Step {
	switch s.Kind {
	case syntax.Block:
		return Step{Kind: Sequence, Label: s.Label, Parts: body.branch(s.Branches[0])}
	case syntax.Handler:
		return Step{Kind: Handler, Parts: body.branch(s.Branches[0])}
	case syntax.Loop:
		first, second := body.condition(s.Branches[0]), body.branch(s.Branches[0])
		if s.Begins("repeat") {
			first, second = second, first
		}
		return Step{Kind: Loop, Label: s.Label, Parts: append(first, second...)}
	case syntax.Conditional:
		return body.conditional(s.Branches)
	default:
		return Step{Tokens: s.Tokens}
	}
}

func (body stepsIn) branch(b syntax.Branch) (steps []Step) {
	for _, s := range b.Body {
		steps = append(steps, body.statement(s))
	}
	return steps
}

// condition returns the step for a branch's condition, if it has one. The step includes the keyword
// before it, so that a variable with a name such as COMMIT does not look like a statement.
func (body stepsIn) condition(b syntax.Branch) []Step {
	if len(b.Condition) == 0 {
		return nil
	}
	i := indexOf(sqltext.Tokens(body), b.Condition)
	return []Step{{Tokens: sqltext.Tokens(body[i-1 : i+len(b.Condition)])}}
}

// conditional returns all conditions of IF or CASE, followed by the choice among the branches.
func (body stepsIn) conditional(branches []syntax.Branch) Step {
	all, choice := Step{Kind: Sequence}, Step{Kind: Choice}
	for _, b := range branches {
		all.Parts = append(all.Parts, body.condition(b)...)
		choice.Parts = append(choice.Parts, Step{Kind: Sequence, Parts: body.branch(b)})
	}
	if len(branches[len(branches)-1].Condition) > 0 { // there is no ELSE
		choice.Parts = append(choice.Parts, Step{Kind: Sequence})
	}
	all.Parts = append(all.Parts, choice)
	return all
}
