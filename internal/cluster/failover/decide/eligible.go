package decide

import "slices"

// Ineligible returns why this node's data rules out its promotion, or "". An ineligible node still
// votes, and sends log entries to a candidate that lacks them. A node is always eligible if an
// operator has forced its promotion. It is also eligible once its server has been made writable,
// because the master's data counts as correct by definition.
func (v *View) Ineligible() string {
	switch r := v.Rebuild; {
	case v.Engine.Dirty || r.Accepted:
		return ""
	case r.Differs != "":
		return r.Differs
	case r.Unverified && v.ImportState == ImportNone:
		// This case excludes a cluster that replicates from an external server. There, a member
		// with unverified data may lead, because the leader does not become the master.
		return "its data is new and has not been verified against a master"
	}
	return ""
}

// Replaceable reports whether another member is the master or could become the master.
func (v *View) Replaceable() bool {
	return slices.ContainsFunc(v.Peers, func(p Peer) bool { return p.canLead() || (p.Alive && p.Gate) })
}
