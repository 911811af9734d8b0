package sessions

import (
	"math/rand/v2"
	"slices"
	"testing"
)

// After the skip, a server that hands out IDs one by one never has to skip many more IDs than it has clients.
func TestSkippedIDsBoundTheWorkOfNewMaster(t *testing.T) {
	skipped := 0
	for seed := range uint64(300) {
		random := rand.New(rand.NewPCG(seed, 0))
		var held []uint32
		id := uint32(1)
		for range random.IntN(6) {
			id += random.Uint32N(3000)
			gap := random.Uint32N(4)
			for range random.IntN(2000) {
				id += 1 + random.Uint32N(gap+1)
				held = append(held, id)
			}
		}
		next := 1 + random.Uint32N(id)
		n := idsToSkip(held, next)
		if n > 2*len(held) {
			t.Fatalf("seed %d: %d IDs are skipped for %d held IDs", seed, n, len(held))
		}
		skipped += n
		skips, clients := 0, 0
		for candidate := next + uint32(n); candidate <= id; candidate++ {
			if _, found := slices.BinarySearch(held, candidate); found {
				skips++
			} else {
				clients++
			}
			if skips > clients+toleratedSkips {
				t.Fatalf("seed %d: %d skips for %d clients", seed, skips, clients)
			}
		}
	}
	if skipped == 0 {
		t.Error("no ID was skipped")
	}
}
