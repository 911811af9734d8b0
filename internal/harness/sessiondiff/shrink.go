package sessiondiff

import (
	"context"
	"math/rand/v2"
	"slices"
)

const (
	shrinkRounds  = 3
	shrinkSamples = 100 // number of random command subsequences tried per failure in each round
)

// Shrink shortens failing sessions. It reruns each session with some commands removed, and keeps
// the shortest variant that shows the same kind of difference. Variants that need the same faults
// run together in batches.
func (t *Tester) Shrink(ctx context.Context, failures []*Result) error {
	groups := map[string][]*Result{}
	for _, f := range failures {
		groups[f.faultNames()] = append(groups[f.faultNames()], f)
	}
	for _, group := range groups {
		for chunk := range slices.Chunk(group, 8) {
			for round := range shrinkRounds {
				if err := t.shrinkOnce(ctx, chunk, uint64(round)); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

func (t *Tester) shrinkOnce(ctx context.Context, failures []*Result, round uint64) error {
	var sessions []Session
	var origins []*Result
	for _, f := range failures {
		for _, s := range f.session.candidates(round) {
			sessions, origins = append(sessions, s), append(origins, f)
		}
	}
	results, err := t.Run(ctx, sessions, failures[0].faults)
	for i, r := range results {
		if f := origins[i]; r.difference != nil && r.difference.kind == f.difference.kind && len(r.session.commands) < len(f.session.commands) {
			*f = *r
		}
	}
	return err
}

func (s Session) candidates(round uint64) (all []Session) {
	random := rand.New(rand.NewPCG(s.seed, round))
	for drop := 1; drop < len(s.commands); drop++ {
		all = append(all, s.without(func(i int) bool { return i == drop }))
	}
	for n := range shrinkSamples {
		all = append(all, s.without(func(int) bool { return random.IntN(10) < 3+n%6 }))
	}
	return all
}

// without returns a copy of the session without the commands that the given function selects. The
// login is never removed. Faults keep their positions relative to the remaining commands.
func (s Session) without(drop func(int) bool) Session {
	s.commands = slices.Clone(s.commands)
	for i := len(s.commands) - 1; i > 0; i-- {
		if !drop(i) {
			continue
		}
		s.commands = slices.Delete(s.commands, i, i+1)
		for f := range s.positions {
			if s.positions[f].command > i {
				s.positions[f].command--
			}
		}
	}
	return s
}
