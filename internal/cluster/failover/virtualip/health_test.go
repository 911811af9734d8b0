package virtualip

import (
	"testing"
	"time"

	"github.com/phxsql/phxsql/paxos"
)

var (
	failing   = Health{Confirmed: 3, Suspected: 3}
	suspected = Health{Suspected: 3}
	crowded   = Health{Confirmed: 3, Suspected: 3, Crowded: true}
)

func (s *simulation) setHealth(h Health, ids ...paxos.NodeID) {
	s.with(func() {
		for _, id := range ids {
			s.machines[id].health = h
		}
	})
}

func TestImpairedHolderPassesAddressToBestMember(t *testing.T) {
	simulate(t, voters(3), func(s *simulation) {
		s.expect(3*time.Second, 3)
		s.setHealth(failing, 3)
		s.setHealth(Health{Confirmed: 1, Suspected: 1}, 2)
		s.expect(3*time.Second, 1)
		s.with(func() { s.inUse = false })
		s.expect(time.Minute, 1) // an idle master does not pass it to an impaired follower
		s.setHealth(Health{}, 2)
		s.expect(7*time.Second, 2)
	})
}

func TestSharedFaultDoesNotMoveAddress(t *testing.T) {
	simulate(t, voters(3), func(s *simulation) {
		s.expect(3*time.Second, 3)
		for range 10 { // the holder is the first to confirm the fault, and the last to recover
			s.setHealth(suspected, 1, 2)
			s.setHealth(failing, 3)
			s.expect(3*time.Second, 3)
			s.setHealth(failing, 1, 2)
			s.expect(20*time.Second, 3)
			s.setHealth(Health{}, 1, 2)
			s.expect(1500*time.Millisecond, 3)
			s.setHealth(Health{}, 3)
			s.expect(time.Second, 3)
		}
	})
}

func TestFaultThatFollowsAddressMovesItOnce(t *testing.T) {
	simulate(t, voters(3), func(s *simulation) {
		s.expect(3*time.Second, 3)
		s.setHealth(crowded, 3)
		s.expect(3*time.Second, 2)
		s.setHealth(Health{}, 3)
		s.setHealth(crowded, 2)
		s.expect(3*crowdedMemory, 2)
		s.setHealth(failing, 2)
		s.expect(3*time.Second, 3)
	})
}

func TestVacantAddressGoesToUnimpairedMember(t *testing.T) {
	simulate(t, voters(3), func(s *simulation) {
		s.expect(3*time.Second, 3)
		s.setHealth(failing, 2)
		s.kill(3)
		s.expect(1900*time.Millisecond, 1)
	})
}
