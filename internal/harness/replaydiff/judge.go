package replaydiff

import (
	"context"
	"errors"
	"slices"
	"time"
)

// Class is the outcome of a schedule.
type Class string

// The accepted outcomes. Each of the first four may include what the previous ones allow.
const (
	// Equal is the result of the same schedule.
	Equal Class = "equal"
	// RolledBack is the result without the transactions and statements that got an error or lost their node.
	RolledBack Class = "rolled back"
	// Restarted is the result if the statements that were waiting at the fault begin there, in any order.
	// Likewise, several waiting statements may resume in any order when a lock is released; see also variant.slowCommit.
	Restarted Class = "waiters restarted"
	// LaterSnapshot is the result if open transactions take their snapshots at the fault, provided that their earlier
	// responses and their written rows stay the same.
	LaterSnapshot Class = "later snapshot"
	// Unstable is a result that first differs at a race that MySQL itself decides. It is not judged.
	Unstable Class = "no stable reference"
)

// The violations. The first three name the first difference from the most similar execution on the stock server.
const (
	WrongResponse Class = "wrong response"
	WrongWait     Class = "wrong lock wait"
	WrongRows     Class = "wrong rows"
	WrongTime     Class = "wrong time"
	DuplicateID   Class = "duplicate ID"
	Unfinished    Class = "unfinished"
)

// Wrong reports whether the outcome is a violation.
func (c Class) Wrong() bool {
	return !slices.Contains([]Class{Equal, RolledBack, Restarted, LaterSnapshot, Unstable}, c)
}

// Verdict is the judgment of a result.
type Verdict struct {
	Class Class
	// Report shows the schedule with both results, unless the stock server has reproduced the result.
	Report string
}

// Judge looks for an execution on the stock server that explains a result. A stored time may lie outside the
// execution of its statement by clockError. An error is a failure of the stock server.
func (ref *Reference) Judge(ctx context.Context, observed *Result, clockError time.Duration) (Verdict, error) {
	return judge(observed, clockError, func(v variant) (*Result, error) { return ref.imitate(ctx, observed, v) })
}

func judge(observed *Result, clockError time.Duration, imitate func(variant) (*Result, error)) (Verdict, error) {
	if class, reason := observed.violation(); class != "" {
		return Verdict{class, report(reason, observed, observed)}, nil
	}
	s := search{observed: observed, clockError: clockError, imitate: imitate}
	if err := s.try(observed.variants()); err != nil {
		return Verdict{}, err
	}
	if s.difference != nil {
		if err := s.try(s.variant.withRaces(observed, s.difference.at)); err != nil {
			return Verdict{}, err
		}
	}
	if s.difference == nil {
		return Verdict{Class: s.variant.class(observed)}, nil
	}
	verdict := Verdict{s.difference.class, report(s.difference.text, s.result, observed)}
	if raced(s.result, observed, s.difference.at) {
		verdict.Class = Unstable
	}
	return verdict, nil
}

// violation returns a violation that needs no comparison, or an empty class.
func (r *Result) violation() (class Class, reason string) {
	if r.failure != nil {
		return Unfinished, r.failure.Error()
	}
	if id := r.duplicateID(); id != "" {
		return DuplicateID, "two rows have the ID " + id
	}
	return "", ""
}

// search holds the execution on the stock server that has agreed with an observed result for longest.
type search struct {
	observed   *Result
	clockError time.Duration
	imitate    func(variant) (*Result, error)

	variant    variant
	result     *Result
	difference *difference
}

// try executes variants until one has the observed responses and rows.
func (s *search) try(variants []variant) error {
	for _, v := range variants {
		if s.result != nil && (s.difference == nil || s.difference.class == WrongTime) {
			break
		}
		result, err := s.imitate(v)
		if errors.Is(err, errImpossible) {
			continue
		}
		if err != nil {
			return err
		}
		if d := compare(result, s.observed, s.clockError); s.result == nil || d == nil || d.at > s.difference.at {
			s.variant = v
			s.result, s.difference = result, d
		}
	}
	return nil
}

func (v variant) class(observed *Result) Class {
	switch _, refusals := observed.refusals(); {
	case len(v.renew) > 0:
		return LaterSnapshot
	case len(v.restart) > 0 || v.race.at != 0 || v.slowCommit:
		return Restarted
	case len(refusals) > 0:
		return RolledBack
	}
	return Equal
}

// variants returns the executions that may explain the result, beginning with the unchanged schedule.
func (r *Result) variants() []variant {
	victims, _ := r.refusals()
	var waiting, open []int
	for i, p := range r.atFault {
		if victims[i] {
			continue
		}
		if p.waiting {
			waiting = append(waiting, r.next(i).step)
		}
		if p.open || (p.waiting && r.schedule.steps[r.next(i).step].begins) {
			open = append(open, i)
		}
	}
	renewals := [][]int{nil}
	for _, session := range open {
		for _, others := range renewals {
			renewals = append(renewals, append(slices.Clone(others), session))
		}
	}
	slices.Reverse(renewals[1:]) // it is most likely that all snapshots are later
	var list []variant
	if len(waiting) > 0 {
		list = append(list, variant{})
	}
	for _, renew := range renewals {
		for _, restart := range permutations(waiting) {
			list = append(list, variant{restart: restart, renew: renew})
		}
	}
	return list
}

func permutations(items []int) (all [][]int) {
	if len(items) == 0 {
		return [][]int{nil}
	}
	for _, rest := range permutations(items[1:]) {
		for i := range len(items) {
			all = append(all, slices.Insert(slices.Clone(rest), i, items[0]))
		}
	}
	return all
}
