package paxos

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"github.com/phxsql/phxsql/internal/harness/testenv"
)

// TestLeadershipTransferDoesNotWaitForLeaseExpiry rotates leadership among three members whose
// messages are delayed, but not lost or reordered.
//
// The successor's Prepare also announces that the old leader has given up its lease. A member must
// record this announcement even if it rejects the Prepare, as it does when it has more chosen
// entries than the successor. Otherwise that member would keep honoring the old lease, and delay
// the next election attempt.
func TestLeadershipTransferDoesNotWaitForLeaseExpiry(t *testing.T) {
	base, count := testenv.Seed(t, 0), uint64(500)
	if testing.Short() {
		count = 50
	}
	for seed := base; seed < base+count; seed++ {
		if err := runTransfers(rand.New(rand.NewPCG(seed, 1))); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
	}
}

func runTransfers(rng *rand.Rand) error {
	s := &story{now: Time(time.Minute)}
	if err := s.create(&datadriven.TestData{CmdArgs: []datadriven.CmdArg{{Key: "n", Vals: []string{"3"}}}}); err != nil {
		return err
	}
	s.nodes[0].core.candidate.at = s.now
	for range 8 {
		lead, err := s.awaitLeader(rng)
		if err != nil {
			return err
		}
		for range rng.IntN(30) {
			if rng.IntN(4) == 0 && lead.core.Room() {
				lead.core.Step(s.now, Event{Kind: EventPropose, Data: []byte("v")})
				s.effects(lead)
			}
			s.randomStep(rng)
		}
		if lead.core.Leadership().Leader == lead.id {
			s.step(lead, Event{Kind: EventTransfer, To: lead.id%3 + 1})
		}
	}
	return nil
}

// awaitLeader runs random steps until a leader is ready.
func (s *story) awaitLeader(rng *rand.Rand) (*storyNode, error) {
	for began := s.now; ; s.randomStep(rng) {
		for _, n := range s.nodes {
			if n.core.Leadership().Ready {
				return n, nil
			}
		}
		if waited := time.Duration(s.now - began); waited > 400*time.Millisecond {
			s.out.Reset()
			for _, n := range s.nodes {
				s.show(n)
			}
			return nil, fmt.Errorf("no leader after %v:\n%s", waited, s.out.String())
		}
	}
}

// randomStep delivers a message, completes a sync, or lets time pass.
func (s *story) randomStep(rng *rand.Rand) {
	s.now = s.now.Add(time.Duration(rng.IntN(100)) * time.Microsecond)
	n := s.nodes[rng.IntN(len(s.nodes))]
	if s.now >= n.core.Deadline() {
		s.step(n, Event{Kind: EventTick})
	}
	if rng.IntN(3) == 0 {
		s.sync(n)
		return
	}
	if len(s.net) == 0 {
		return
	}
	of := s.net[rng.IntN(len(s.net))]
	k := slices.IndexFunc(s.net, func(m Message) bool { return m.From == of.From && m.To == of.To })
	m := s.net[k]
	s.net = slices.Delete(s.net, k, k+1)
	s.step(s.nodes[m.To-1], Event{Kind: EventMessage, Message: &m})
}
