package replaydiff

import (
	"context"
	"slices"
	"time"
)

// Class is the outcome of a schedule.
type Class string

// The accepted outcomes. Each of the first three may include what the previous ones allow.
const (
	// Equal is the result of the same schedule.
	Equal Class = "equal"
	// RolledBack is the result without the transactions and statements that got an error or lost their node.
	RolledBack Class = "rolled back"
	// Restarted is the result if the statements that were waiting at the fault begin there, in any order.
	// Likewise, several waiting statements may resume in any order when a lock is released; see also variant.slowCommit.
	Restarted Class = "waiters restarted"
	// Unstable is a result that first differs at a race that MySQL itself decides. It is not judged.
	Unstable Class = "no stable reference"
	// Possible is a result of a Cancellation that one server can give.
	Possible Class = "possible on one server"
)

// The violations. The first three name the first difference from the most similar execution on the stock server.
const (
	WrongResponse Class = "wrong response"
	WrongWait     Class = "wrong lock wait"
	WrongRows     Class = "wrong rows"
	WrongTime     Class = "wrong time"
	DuplicateID   Class = "duplicate ID"
	Unfinished    Class = "unfinished"
	// PartialCommit is a transaction of which only a part is stored.
	PartialCommit Class = "half a transaction"
	// WrongOutcome is a transaction or a write that is stored more or less often than its client was told.
	WrongOutcome Class = "wrong outcome"
	// NoProgress is a transaction that has failed in all of its attempts.
	NoProgress Class = "no progress"
	// MisplacedError is error 1213 at a statement where one server cannot give it, or without a lost transaction.
	MisplacedError Class = "misplaced error 1213"
	// ForgottenLoss is a write or COMMIT that runs although only a read has reported the loss of its transaction.
	ForgottenLoss Class = "forgotten loss"
	// TwoHolders is a successful check of a mutex that a rival has got.
	TwoHolders Class = "two holders of a mutex"
	// Overwritten is an abandoned write that is stored after a later, acknowledged one.
	Overwritten Class = "abandoned write overwrites"
	// AbandonedRuns is a write that is stored although its client had left before any server could receive it.
	AbandonedRuns Class = "abandoned write runs"
	// KillIgnored is a statement or a session that goes on after an acknowledged KILL.
	KillIgnored Class = "ignored KILL"
)

// Wrong reports whether the outcome is a violation.
func (c Class) Wrong() bool {
	return !slices.Contains([]Class{Possible, Equal, RolledBack, Restarted, Unstable}, c)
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
	if class, reason := r.checkTransfers(); class != "" {
		return class, reason
	}
	if reason := r.checkMutex(); reason != "" {
		return TwoHolders, reason
	}
	l := r.losses()
	return l.class, l.reason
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

// try executes variants until one has the observed responses, rows and times.
func (s *search) try(variants []variant) error {
	for _, v := range variants {
		if s.result != nil && s.difference == nil {
			break
		}
		result, err := s.imitate(v)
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
	switch l := observed.losses(); {
	case len(v.restart) > 0 || v.race.at != 0 || v.slowCommit:
		return Restarted
	case len(l.refusals) > 0 || len(l.victims) > 0 || len(v.lost) > 0:
		return RolledBack
	}
	return Equal
}

// variants returns the executions that may explain the result, beginning with the unchanged schedule.
func (r *Result) variants() (list []variant) {
	l := r.losses()
	for _, lost := range subsets(l.undecided) {
		list = append(list, r.variantsWithout(l.victims, lost)...)
	}
	return list
}

// variantsWithout returns the variants in which the transactions of the victims and of the lost sessions are rolled back.
func (r *Result) variantsWithout(victims map[int]bool, lost []int) []variant {
	var waiting []int
	for i, p := range r.atFault {
		if p.waiting && !victims[i] && !slices.Contains(lost, i) {
			waiting = append(waiting, r.next(i).step)
		}
	}
	var list []variant
	if len(waiting) > 0 {
		list = append(list, variant{lost: lost})
	}
	for _, restart := range permutations(waiting) {
		list = append(list, variant{restart: restart, lost: lost})
	}
	if len(waiting) == 0 {
		return list
	}
	for _, restart := range permutations(waiting) {
		list = append(list, variant{restart: restart, deferred: true, lost: lost})
	}
	return list
}

// subsets returns all subsets, from the empty one to the complete one.
func subsets(items []int) [][]int {
	all := [][]int{nil}
	for _, item := range items {
		for _, others := range all {
			all = append(all, append(slices.Clone(others), item))
		}
	}
	return all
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
