package node

import (
	"fmt"
	"slices"

	"github.com/phxsql/phxsql/paxos"
)

// history records the memberships that a group has had since its state machine was opened or
// restored. The group needs this history because a snapshot must include the membership that was in
// effect at the snapshot's instance.
type history struct {
	base   paxos.Instance // the state machine's applied instance when the history began
	known  paxos.Instance // the log's last chosen instance when the history began
	unread paxos.Instance // the next instance that readAhead reads
	list   []membership   // the memberships, in instance order
}

// membership is a member list together with the first instance at which it is in effect.
type membership struct {
	from    paxos.Instance
	members paxos.Members
}

// maxHistory limits the number of memberships that a history keeps. If a snapshot is older than all
// of these memberships, its own membership is unknown, and it cannot be sent to another member. The
// group then asks the state machine for a new checkpoint.
const maxHistory = 16

// begin resets the history. Its arguments are the state machine's applied instance, the log's last
// chosen instance, and the membership in effect at that chosen instance.
func (h *history) begin(at, chosen paxos.Instance, ms paxos.Members) {
	h.base = at
	h.known = chosen
	h.unread = chosen + 1
	h.list = append(h.list[:0], membership{at, ms})
}

// readAhead determines the membership at h.base, the instance from which the state machine started.
// The state machine can start ahead of the local log: for example, it has applied instance 100, but
// the log is known to be chosen only through 90. Instances 91 to 100 are not applied again, so a
// membership change among them would go unnoticed. readAhead therefore reads those instances from
// the log.
func (h *history) readAhead(read func(paxos.Instance) (paxos.Entry, error)) error {
	for ; h.unread <= h.base; h.unread++ {
		e, err := read(h.unread)
		if err != nil {
			return err
		}
		if e.Kind == paxos.Membership && len(h.list) > 0 && h.list[0].from == h.base {
			ms, err := paxos.DecodeMembers(e.Data)
			if err != nil {
				return err
			}
			h.list[0].members = ms
		}
	}
	return nil
}

// add records a membership change that was applied at instance i.
//
// At first, the history assumes that the log's newest membership was already in effect at h.base,
// the instance from which the state machine started. A membership change among the replayed entries
// disproves that assumption, so add then drops the assumed membership.
func (h *history) add(i paxos.Instance, data []byte) {
	ms, err := paxos.DecodeMembers(data)
	if err != nil {
		panic(fmt.Sprintf("node: chosen membership at %d: %v", i, err))
	}
	if i <= h.known && len(h.list) > 0 && h.list[0].from == h.base {
		h.list = h.list[:0]
	}
	if len(h.list) == maxHistory {
		h.list = slices.Delete(h.list, 0, 1)
	}
	h.list = append(h.list, membership{i, ms})
}

// at returns the membership that was valid at an instance, if it is known.
func (h *history) at(i paxos.Instance) (paxos.Members, bool) {
	for k := len(h.list) - 1; k >= 0; k-- {
		if m := &h.list[k]; m.from <= i {
			return m.members, !m.members.Blank()
		}
	}
	return paxos.Members{}, false
}
