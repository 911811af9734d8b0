package flowcontrol

import (
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/capacity"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/paxos"
)

// progress is a follower's position according to its last announcement.
type progress struct {
	id       paxos.NodeID
	applied  paxos.Instance
	at       time.Time // the time of the announcement
	able     bool      // the follower could be the next master
	arriving bool      // the follower has new data, or is waiting for its final role
}

// progressOf returns the applied log positions of the members whose lag can make the master
// throttle writes. These are the voters that could become the next master, and members that are
// catching up with new data. A voter whose data is still being verified counts as a possible next
// master only if no other voter qualifies.
func progressOf(p *peers.Table, list []paxos.Member, self paxos.NodeID, now time.Time) []progress {
	var out []progress
	var proving []int // indexes into out
	proved := false
	for _, m := range list {
		an, age, ok := p.Get(m.ID, now)
		if m.ID == self || !ok || age >= peers.AliveFor {
			continue
		}
		s := progress{id: m.ID, applied: an.Member.Log.Applied, at: now.Add(-age), arriving: an.CatchingUp}
		switch {
		case m.Role == paxos.Voter && an.Member.State == api.StateVerifying:
			proving = append(proving, len(out))
		case capacity.CanTakeOver(an.Capacity(m, true), capacity.Failover, false) == nil && an.Member.Rebuild == nil:
			s.able, proved = true, true
		case !s.arriving:
			continue
		}
		out = append(out, s)
	}
	for _, k := range proving {
		out[k].able = !proved
	}
	return out
}
