package node

import (
	"fmt"
	"slices"

	"github.com/phxsql/phxsql/paxos"
)

// history records the memberships of a group since its state machine was opened or restored. A
// snapshot needs the membership in effect at its instance.
type history struct {
	base   paxos.Instance // the state machine's instance at that time
	known  paxos.Instance // the log's chosen instance at that time
	unread paxos.Instance // where readAhead continues
	list   []membership   // ascending
}

// membership is valid from an instance on.
type membership struct {
	from    paxos.Instance
	members paxos.Members
}

// maxHistory limits the memberships that are kept. If a snapshot is older than all of them, a new
// checkpoint is taken.
const maxHistory = 16

// begin resets the history: the state machine is at an instance, the log at chosen, where ms is the
// valid membership.
func (h *history) begin(at, chosen paxos.Instance, ms paxos.Members) {
	h.base, h.known, h.unread = at, chosen, chosen+1
	h.list = append(h.list[:0], membership{at, ms})
}

// readAhead finds the membership in effect at base if the state machine was ahead of the log. It
// must read the instances in between, because they are never applied.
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

// add records an applied membership. If it was already chosen when the history began, the first
// recorded membership was not the one in effect at base, and is dropped.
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
