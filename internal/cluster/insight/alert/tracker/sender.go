package tracker

import (
	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/paxos"
)

// candidate returns the leader or, if it cannot send, the reachable member with the lowest ID. It returns 0 if no
// member can send.
func candidate(o *Observation) (id paxos.NodeID) {
	for _, m := range o.Status.Members {
		switch {
		case !m.Alive:
		case m.State == api.StateRemoved, m.State == api.StateJoining, m.State == api.StateBlank:
		case m.ID == leaderOf(&o.Status):
			return m.ID
		case id == 0:
			id = m.ID
		}
	}
	return id
}

// sender returns the member that sends. If a reachable member follows a better candidate, which this node cannot
// reach, it is that one: two senders that share their records would keep correcting each other.
func sender(o *Observation) paxos.NodeID {
	own := candidate(o)
	if own != o.Status.Self || own == leaderOf(&o.Status) {
		return own
	}
	for _, m := range o.Status.Members {
		peer := o.Peers[m.ID].Shared
		if m.Alive && m.ID != own && peer.Candidate != 0 && (peer.Candidate < own || peer.Candidate == m.Lease.Holder) {
			return peer.Candidate
		}
	}
	return own
}

// leaderOf returns the leader according to the node that has given a status.
func leaderOf(st *api.Status) paxos.NodeID { return selfOf(st).Lease.Holder }

func selfOf(st *api.Status) api.MemberStatus {
	for _, m := range st.Members {
		if m.ID == st.Self {
			return m
		}
	}
	return api.MemberStatus{}
}
