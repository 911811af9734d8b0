package drill

import (
	"math/rand/v2"
	"slices"
	"time"
)

// Overlap says when the next fault begins.
type Overlap string

// Values of Overlap.
const (
	NoOverlap    Overlap = ""              // the next fault begins after the cluster is healthy again
	DuringRepair Overlap = "during repair" // the next fault begins shortly after this fault's repair, while nodes recover
	Concurrent   Overlap = "on top"        // the next fault begins while this fault is active; both are repaired together
)

// Planned is a fault of a schedule.
type Planned struct {
	Kind    Kind
	Hold    time.Duration
	Overlap Overlap       // whether and how the next fault overlaps this fault
	Gap     time.Duration // delay before the next fault
	Seed    uint64        // seed for the fault's random choices
}

// Fault creates the planned fault.
func (p Planned) Fault() Fault {
	f := p.Kind.Make(rand.New(rand.NewPCG(p.Seed, 1)))
	f.Hold = p.Hold
	return f
}

// HoldsAfterFailover reports whether the fault is held for its full duration even after the cluster has failed
// over.
func (p Planned) HoldsAfterFailover() bool { return p.Seed&1 == 0 }

// Schedule generates an endless sequence of faults. The same seed and kinds always give the same
// faults. Which nodes a fault affects can still vary, because it depends on which node is the
// master at the time.
type Schedule struct {
	rng   *rand.Rand
	kinds []Kind
	total int
	row   int // number of faults so far in the current series of overlapping faults
}

// faultSource yields the next fault to inject.
type faultSource interface{ Next() Planned }

// eachKind is a faultSource that yields every kind of fault equally often, in random order. Its
// faults never overlap.
type eachKind struct {
	*Schedule
	bag []Kind
}

// Next returns the next fault.
func (e *eachKind) Next() Planned {
	if len(e.bag) == 0 {
		e.bag = slices.Clone(e.kinds)
		e.rng.Shuffle(len(e.bag), func(i, j int) { e.bag[i], e.bag[j] = e.bag[j], e.bag[i] })
	}
	k := e.bag[0]
	e.bag = e.bag[1:]
	return e.plan(k)
}

// maxEpisodeFaults is the maximum number of faults in one episode, which is a series of overlapping
// faults.
const maxEpisodeFaults = 3

// NewSchedule starts a schedule.
func NewSchedule(seed uint64, kinds []Kind) *Schedule {
	s := &Schedule{rng: rand.New(rand.NewPCG(seed, 0xd2)), kinds: kinds}
	for _, k := range kinds {
		s.total += k.Weight
	}
	return s
}

// Next returns the next fault.
func (s *Schedule) Next() Planned {
	at := s.rng.IntN(s.total)
	i := 0
	for at >= s.kinds[i].Weight {
		at -= s.kinds[i].Weight
		i++
	}
	p := s.plan(s.kinds[i])
	p.Gap = time.Duration(s.rng.IntN(2500)) * time.Millisecond
	switch chance := s.rng.IntN(10); {
	case s.row == maxEpisodeFaults-1:
		s.row = 0
	case chance < 3:
		p.Overlap = DuringRepair
		s.row++
	case chance < 4:
		p.Overlap = Concurrent
		s.row++
	default:
		s.row = 0
	}
	return p
}

// plan selects the seed and duration of a fault of kind k.
func (s *Schedule) plan(k Kind) Planned {
	p := Planned{Kind: k, Seed: s.rng.Uint64()}
	p.Hold = k.Hold[0] + time.Duration(s.rng.Int64N(int64(k.Hold[1]-k.Hold[0])+1))
	return p
}
