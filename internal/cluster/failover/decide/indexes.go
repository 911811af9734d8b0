package decide

import "slices"

// MayRebuildIndexes reports whether this node may begin to rebuild indexes in the background, or go on if
// it has begun. Its replication can wait for as long as that takes. Another follower must therefore be
// able to take over, or flow control would hold up the master. Members rebuild one at a time; if two have
// begun, the one with the lower ID goes on.
func (v *View) MayRebuildIndexes(begun bool) bool {
	idleFollower := v.Member && !v.Lead.Self && !v.Stopping && v.Busy == "" && !v.Rebuild.active() && v.Rebuild.Differs == "" &&
		!v.Rebuild.Unverified && v.Engine.State == EngineRunning && v.Engine.Replica == ReplicaRunning
	hasPrecedence := func(p Peer) bool { return p.ID != v.Self && p.Alive && p.RebuildsIndexes && (!begun || p.ID < v.Self) }
	standsBy := func(p Peer) bool {
		return p.ID != v.Self && p.ID != v.Lead.Leader && p.canLead() && (begun || p.nearlyCaughtUp())
	}
	return idleFollower && v.Lead.Leader != 0 && !slices.ContainsFunc(v.Peers, hasPrecedence) && slices.ContainsFunc(v.Peers, standsBy)
}
