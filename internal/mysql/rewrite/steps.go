package rewrite

import "github.com/phxsql/phxsql/internal/sql/sqltext"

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

// maxStepDepth limits the depth of steps. Deeper compound statements are read as simple ones.
const maxStepDepth = 200

// Steps returns the structure of a stored program's body; see Body. It follows the same keywords as
// depthChange, and accepts any tokens.
func Steps(body sqltext.Tokens) (steps []Step) {
	r := stepReader{s: body}
	for ; r.i < len(body); r.i++ {
		steps = append(steps, r.list()...)
	}
	return steps
}

type stepReader struct {
	s        sqltext.Tokens
	i, depth int
}

// list reads statements up to a keyword that ends or divides a compound statement.
func (r *stepReader) list() (steps []Step) {
	for r.i < len(r.s) && !r.s.Is(r.i, "end", "else", "elseif", "when", "until") {
		if r.s.Is(r.i, ";") {
			r.i++
		} else {
			steps = append(steps, r.statement())
		}
	}
	return steps
}

func (r *stepReader) statement() (step Step) {
	r.depth++
	defer func() { r.depth-- }()
	s := r.s
	if s.Is(r.i+1, ":") {
		step.Label = s[r.i].Lower()
		r.i += 2
	}
	switch {
	case r.depth > maxStepDepth:
		return r.rest()
	case s.Is(r.i, "declare") && s.Match(r.i+2, "handler", "for"):
		r.i = AfterConditions(s, r.i+4)
		return Step{Kind: Handler, Parts: []Step{r.statement()}}
	case s.Is(r.i, "begin"):
		r.i++
		step.Kind, step.Parts = Sequence, r.list()
	case s.Is(r.i, "loop", "repeat"):
		r.i++
		step.Kind, step.Parts = Loop, r.list()
	case s.Is(r.i, "while"):
		step.Kind, step.Parts = Loop, []Step{r.condition("do")}
		step.Parts = append(step.Parts, r.list()...)
	case s.Is(r.i, "if", "case"):
		step.Kind, step.Parts = Sequence, r.branches()
	default:
		return r.rest()
	}
	if end := r.rest(); end.Tokens.Is(0, "until") {
		step.Parts = append(step.Parts, end)
	}
	return step
}

// rest reads up to the next semicolon.
func (r *stepReader) rest() Step {
	from := min(r.i, len(r.s))
	r.i = from
	for r.i < len(r.s) && !r.s.Is(r.i, ";") {
		r.i++
	}
	return Step{Tokens: r.s[from:r.i]}
}

// condition reads from the keyword that introduces a condition through the one that ends it.
func (r *stepReader) condition(last string) Step {
	from := r.i
	r.i = afterKeyword(r.s, from+1, last)
	return Step{Tokens: r.s[from:r.i]}
}

// branches reads IF or CASE. It returns all conditions, followed by the choice among the branches.
func (r *stepReader) branches() (steps []Step) {
	choice := Step{Kind: Choice}
	for first := true; first || r.s.Is(r.i, "elseif", "when"); first = false {
		steps = append(steps, r.condition("then"))
		choice.Parts = append(choice.Parts, Step{Kind: Sequence, Parts: r.list()})
	}
	otherwise := Step{Kind: Sequence}
	if r.s.Is(r.i, "else") {
		r.i++
		otherwise.Parts = r.list()
	}
	choice.Parts = append(choice.Parts, otherwise)
	return append(steps, choice)
}
