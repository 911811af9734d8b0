package decide

import (
	"slices"

	"github.com/phxsql/phxsql/paxos"
)

// Ineligible returns why this node must not be promoted, or "". An ineligible node still votes, and
// sends its log to a candidate that lacks entries. A node is always eligible if an operator has
// chosen it. A node is also eligible once its server has been made writable, because the data of a
// writable server is authoritative.
func (v *View) Ineligible() string {
	switch r := v.Rebuild; {
	case v.Engine.Dirty || r.Accepted:
		return ""
	case r.Differs != "":
		return r.Differs
	case r.Unverified && v.ExternalSource == OutsideNone && v.verifiedMayReturn():
		// While the cluster replicates from an external server, a member with unverified data may
		// lead, because the leader does not become the master during that time.
		return "its data is new and has not been verified against a master, and a member with verified data may return"
	}
	return ""
}

// verifiedMayReturn reports whether another voter has, or may have, verified data.
func (v *View) verifiedMayReturn() bool {
	return slices.ContainsFunc(v.Peers, func(p Peer) bool { return p.Role == paxos.Voter && !(p.Alive && p.Unverified) })
}

// Replaceable reports whether another member is the master or could become the master.
func (v *View) Replaceable() bool {
	return slices.ContainsFunc(v.Peers, func(p Peer) bool { return p.Role == paxos.Voter && p.Alive && (p.Electable || p.Gate) })
}
