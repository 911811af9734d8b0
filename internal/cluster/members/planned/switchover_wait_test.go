package planned

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/paxos"
)

// In the simulated status, member 1 is the master for the first 100 ms. There is then no master
// until 200 ms, when member 2 takes over.
func TestSwitchoverWaitsUntilStatusShowsNewMaster(t *testing.T) {
	for target, want := range map[paxos.NodeID]time.Duration{0: 200 * time.Millisecond, 1: 0, 2: 200 * time.Millisecond, 3: peers.AnnouncedWithin} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			s := &Coordinator{o: Options{Members: func() []api.MemberStatus {
				return []api.MemberStatus{
					{ID: 1, Alive: true, Master: time.Since(began) < 100*time.Millisecond},
					{ID: 2, Alive: true, Master: time.Since(began) >= 200*time.Millisecond},
				}
			}}}
			s.awaitNewMaster(t.Context(), 1, target)
			if time.Since(began) != want {
				t.Errorf("target %d: waited for %v, want %v", target, time.Since(began), want)
			}
		})
	}
}
