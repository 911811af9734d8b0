package virtualip

import (
	"net/netip"
	"time"

	"github.com/phxsql/phxsql/paxos"
)

// Request asks a member to grant the lease on the address, or releases that lease.
type Request struct {
	// Boot identifies the sender's process. Seq increases with every request of that process.
	Boot    string     `json:"boot"`
	Seq     uint64     `json:"seq"`
	Address netip.Addr `json:"address"`
	// For is the requested duration of the lease. Zero releases the lease.
	For time.Duration `json:"for_ns,omitempty"`
	// Holding is set if the sender has the address.
	Holding bool `json:"holding,omitempty"`
	// Successor applies only to a request that releases the lease. It names the member for which
	// the voters should reserve the lease next, or is zero.
	Successor paxos.NodeID `json:"successor,omitempty"`
	// Crowded applies only to a request that releases the lease; see Health.Crowded.
	Crowded bool `json:"crowded,omitempty"`
}

// Response is a member's vote. It also says whether that member is suitable as the next holder of
// the address.
type Response struct {
	Granted bool `json:"granted,omitempty"`
	// Eligible is set if the member can hold the address. Routed is set if it reaches a master.
	Eligible bool `json:"able,omitempty"`
	Routed   bool `json:"routed,omitempty"`
	// Impairment is the member's Health.Suspected.
	Impairment int `json:"impairment,omitempty"`
}

// reservedFor is how long a released lease is reserved for Request.Successor.
const reservedFor = 500 * time.Millisecond

// voter is a member's record of the lease. Learners keep it too, but their votes do not count.
type voter struct {
	grantee paxos.NodeID // the only member that can get the lease before the time in the field until
	until   time.Time
	// The field holder is the last member that had the address. That member counts as the current
	// holder until the time heldUntil.
	holder    paxos.NodeID
	address   netip.Addr
	heldUntil time.Time
	crowdedAt time.Time                // when a crowded holder last released the lease, or this node was last crowded itself
	latest    map[paxos.NodeID]Request // the latest request of each sender
}

// vote handles a request for the lease on the virtual IP address, and reports whether the request
// is granted. The request must be for the address that is configured on this member.
func (v *voter) vote(from paxos.NodeID, r Request, now time.Time) bool {
	if last := v.latest[from]; last.Boot == r.Boot && last.Seq >= r.Seq {
		return false // refuse an out-of-order request: a delayed renewal must not undo a later release
	}
	v.latest[from] = r
	if r.For <= 0 {
		if r.Crowded {
			v.crowdedAt = now
		}
		if v.holder == from && now.Before(v.heldUntil) {
			v.heldUntil = now
		}
		if v.grantee == from {
			v.grantee, v.until = r.Successor, now
			if r.Successor != 0 {
				v.until = now.Add(reservedFor)
			}
		}
		return true
	}
	if r.Holding {
		v.holder = from
		v.address = r.Address
		v.heldUntil = now.Add(r.For)
	}
	if v.grantee != from && now.Before(v.until) {
		return false
	}
	v.grantee, v.until = from, now.Add(r.For)
	return true
}
