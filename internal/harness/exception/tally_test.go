package exception

import (
	"math/rand/v2"
	"testing"
)

func TestLimitsTolerateChance(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	for _, k := range kinds {
		count := 0
		for n := 1; n <= 2000; n++ {
			if 100*random.Float64() < k.percent {
				count++
			}
			if count > k.Limit(n) {
				t.Fatalf("%s occurs with its declared share, but %d of %d exceed the limit", k, count, n)
			}
		}
	}
}

func TestNoExceptionMayAlwaysOccur(t *testing.T) {
	for _, k := range kinds {
		var tally Tally
		for range 1000 {
			tally.Count(k.unit, k)
		}
		if tally.Err() == nil {
			t.Errorf("%s has no effective limit", k)
		}
	}
}

func TestNamesAreUnique(t *testing.T) {
	seen := map[string]bool{}
	for _, k := range kinds {
		if seen[k.name] {
			t.Errorf("%s is declared twice", k)
		}
		seen[k.name] = true
	}
}
