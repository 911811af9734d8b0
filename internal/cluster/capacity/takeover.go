package capacity

import (
	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/paxos"
)

// Move is why the master role moves. Each value demands more of the target than the one before.
type Move uint8

// The values of Move.
const (
	Failover Move = iota // the master has failed or must stop, so any member that can lead will do
	Planned              // an operator's command needs another master
	Optional             // the cluster would prefer another master, and can wait
)

// CanTakeOver returns nil if a member can take over the master role, and otherwise the refusal.
//
// A failover does not consider paused, because the members that a pause restrains are not electable.
func CanTakeOver(m Member, move Move, paused bool) *api.Error {
	switch {
	case move != Failover && m.Alive && m.Leaving:
		return api.Refused("target_leaving", "the target is stopping or in maintenance", "choose another member, or run 'phxsql maintenance end MEMBER'")
	case move != Failover && paused:
		return refusedByPause("target_not_able")
	case m.Role != paxos.Voter:
		return api.Refused("target_not_voter", "the target cannot lead: it is a witness or a learner", "specify a voting member")
	case !m.Alive:
		return api.Refused("target_down", "there has been no recent contact with the target", "start it, or check the network between the members")
	case !m.Electable, move == Optional && !m.Healthy:
		return api.Refused("target_not_able", "the target reports that it cannot lead", "see its problems in 'phxsql status'")
	}
	return nil
}

// NoTarget returns the refusal of a change of master if no member can take over.
func NoTarget(paused bool) *api.Error {
	if paused {
		return refusedByPause("no_target")
	}
	return api.Refused("no_target", "no other member is in service and able to lead",
		"see which members are in maintenance or have problems in 'phxsql status'")
}

func refusedByPause(name string) *api.Error {
	return api.Refused(name, "failover is paused, so no other member takes over from the master", "run 'phxsql resume' first")
}
