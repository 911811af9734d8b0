package accountcache

import (
	"context"
	"errors"
	"math/rand/v2"
	"strconv"
	"testing"
)

// server is a master whose only account has the position of the last committed statement as its value.
type server struct {
	random            *rand.Rand
	chosen, committed uint64
	loads             int
}

func (s *server) LastStatement(context.Context) (uint64, error) {
	if s.random.IntN(20) == 0 {
		return 0, errors.New("not the master")
	}
	return s.chosen, nil
}

func (s *server) AwaitApplied(context.Context) error {
	if s.random.IntN(3) == 0 {
		return context.DeadlineExceeded
	}
	s.committed = s.chosen
	return nil
}

func (s *server) load(context.Context, string) (uint64, error) {
	s.loads++
	return s.committed, nil
}

// A statement is chosen before the server commits it, and acknowledged afterward.
func TestValueReflectsEveryCommittedStatement(t *testing.T) {
	s := &server{random: rand.New(rand.NewPCG(1, 0))}
	cache := New(s, s.load)
	const reads = 10_000
	for i := range reads {
		switch s.random.IntN(30) {
		case 0:
			s.chosen++
		case 1, 2, 3:
			s.committed = s.chosen
		}
		if got, err := cache.Get(t.Context(), "app"); got != s.committed || err != nil {
			t.Fatalf("read %d: %d, %v; want %d", i, got, err, s.committed)
		}
	}
	if s.loads > reads/4 {
		t.Errorf("%d of %d reads have reached the server", s.loads, reads)
	}
}

func TestUsedValueOutlivesUnusedOnes(t *testing.T) {
	loads := map[string]int{}
	cache := New(steadyLog{}, func(_ context.Context, user string) (int, error) {
		loads[user]++
		return 0, nil
	})
	for i := range 3 * maxUsers {
		for _, user := range []string{"app", strconv.Itoa(i)} {
			if _, err := cache.Get(t.Context(), user); err != nil {
				t.Fatal(err)
			}
		}
	}
	if n := len(cache.values) + len(cache.older); loads["app"] != 1 || n > 2*maxUsers {
		t.Errorf("a value in use was loaded %d times, and the cache has %d", loads["app"], n)
	}
}

type steadyLog struct{}

func (steadyLog) LastStatement(context.Context) (uint64, error) { return 1, nil }

func (steadyLog) AwaitApplied(context.Context) error { return nil }
