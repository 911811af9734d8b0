package replaydiff

import (
	"context"
	"slices"
)

// raceRepetitions is how often a schedule with a race is repeated unchanged, in addition to the forced orders.
const raceRepetitions = 3

// race is a logical time at which several statements were waiting, and at least one of them has ended.
// MySQL does not define the order in which they resume.
type race struct {
	at    int
	steps []int
}

func (r *Result) races() (list []race) {
	for at := range len(r.events) + 2 {
		var steps []int
		released := false
		for _, e := range r.events {
			endedByFault := at >= r.fault && (e.closed() || e.rolledBack())
			if e.began < at && e.ended >= at && !endedByFault {
				steps = append(steps, e.step)
				released = released || e.ended == at
			}
		}
		if released && len(steps) > 1 {
			list = append(list, race{at, steps})
		}
	}
	return list
}

// withRaces returns the variants in which a race up to the given logical time can end differently.
func (v variant) withRaces(observed *Result, until int) (list []variant) {
	for _, r := range observed.races() {
		if r.at > until {
			break
		}
		list = append(list, slices.Repeat([]variant{v}, raceRepetitions)...)
		for _, order := range permutations(r.steps) {
			list = append(list, variant{restart: v.restart, deferred: v.deferred, lost: v.lost, race: race{r.at, order}})
		}
	}
	v.slowCommit = true
	return append(list, v)
}

// dispatchStep starts a statement. At the variant's race, the waiting statements follow it in the chosen order.
func (m *imitation) dispatchStep(ctx context.Context, e *event) error {
	if _, refused := m.refusals[e.step]; m.deferred && !m.faulted.Load() && (refused || slices.Contains(m.restart, e.step)) {
		m.sessionOf(e).deferred = e
		return nil
	}
	if e.began != m.race.at {
		m.start(ctx, e)
		return nil
	}
	interrupted, err := m.interrupt(ctx, m.race.steps)
	if err != nil {
		return err
	}
	m.start(ctx, e)
	if err := m.settle(ctx); err != nil {
		return err
	}
	return m.resume(ctx, interrupted, m.race.steps)
}

// raced reports whether both runs had a race at a logical time, or a deadlock, whose victim InnoDB chooses.
func raced(reference, observed *Result, at int) bool {
	undefined := func(r *Result) bool {
		return slices.ContainsFunc(r.races(), func(x race) bool { return x.at == at }) ||
			slices.ContainsFunc(r.events, func(e *event) bool { return e.ended == at && e.deadlocked() })
	}
	return undefined(reference) && undefined(observed)
}
