package drill

import (
	"hash/crc32"
	"math/rand/v2"
	"sync"
)

// random returns the random number generator with which the clients of a workload choose their
// operations. The generator is safe for concurrent use. The seed determines the sequence of
// numbers, but goroutine scheduling decides which client gets which number.
func (s Env) random(workload string) *rand.Rand {
	return rand.New(&lockedSource{source: rand.NewPCG(s.Seed, uint64(crc32.ChecksumIEEE([]byte(workload))))})
}

type lockedSource struct {
	mu     sync.Mutex
	source rand.Source
}

func (s *lockedSource) Uint64() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.source.Uint64()
}
