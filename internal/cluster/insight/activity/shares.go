package activity

import (
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/paxos"
)

// shareWindow is the period that api.SplitReads.Recent covers.
const shareWindow = time.Minute

// readWindow computes how many reads this node's read/write splitting port has sent to each member
// in the last shareWindow. Its input is cumulative counts.
type readWindow struct {
	base    map[uint64]uint64 // the counts of the last sample that has left the window
	samples []readSample      // oldest first
}

type readSample struct {
	at    time.Time
	reads map[uint64]uint64
}

// observe adds a sample of the counts by member. It returns nil if the port has never had a read.
func (w *readWindow) observe(now time.Time, reads map[uint64]uint64, followerReads uint64) *api.SplitReads {
	if len(reads) == 0 {
		return nil
	}
	for len(w.samples) > 0 && now.Sub(w.samples[0].at) >= shareWindow {
		w.base, w.samples = w.samples[0].reads, w.samples[1:]
	}
	w.samples = append(w.samples, readSample{now, reads})
	s := &api.SplitReads{FollowerReads: followerReads, Recent: map[paxos.NodeID]uint64{}}
	for id, n := range reads {
		s.Reads += n
		if n > w.base[id] {
			s.Recent[paxos.NodeID(id)] = n - w.base[id]
		}
	}
	return s
}

// ReadShares returns each member's share of the recent reads on the read/write splitting ports of
// all members; see api.Status.ReadShares. It ignores the counts that unreachable members have
// announced, because they are out of date. It also ignores reads that were served by former
// members.
func ReadShares(members []api.MemberStatus) []api.ReadShare {
	var shares []api.ReadShare
	var total uint64
	for _, server := range members {
		if api.RoleOf(server.Role) == paxos.Witness {
			continue
		}
		share := api.ReadShare{ID: server.ID}
		for _, m := range members {
			if m.Alive && m.Split != nil {
				share.Reads += m.Split.Recent[server.ID]
			}
		}
		shares, total = append(shares, share), total+share.Reads
	}
	if total == 0 {
		return nil
	}
	for i := range shares {
		shares[i].Share = float64(shares[i].Reads) / float64(total)
	}
	return shares
}
