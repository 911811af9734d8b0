package replica

import (
	"hash/crc32"
	"slices"

	"github.com/phxsql/phxsql/paxos"
)

// maxCheckpoints limits the number of checkpoints (saved intermediate sums) in a history. Each
// election adds two checkpoints. At the limit, the oldest are dropped.
const maxCheckpoints = 64

// history is a running checksum of the chosen entries. It survives log trimming.
//
// The checksum is a sum of per-entry checksums. Members start summing at different instances, so
// their totals differ even if their logs agree. Two members therefore compare how much their sums
// grew between the same two instances. For this purpose, the history saves intermediate sums,
// called checkpoints.
//
// Checkpoints are needed only where logs can diverge, that is, at a change of leader. Every new
// leader begins with a no-op, so the history saves a checkpoint at each no-op and at the next
// entry.
type history struct {
	from        paxos.Instance // the history has all checkpoints from this instance on
	through     paxos.Instance // the last instance included in the checksum
	sum         uint64
	tail        uint64 // checksum of the last included entry alone; 0 if unknown
	afterNoop   bool   // the last included entry is a no-op
	checkpoints []checkpoint
}

type checkpoint struct {
	instance paxos.Instance
	sum      uint64
}

// historyAfter returns an empty history that starts after instance i.
func historyAfter(i paxos.Instance) history { return history{from: i + 2, through: i} }

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// checksum returns a checksum of an entry's position and value. The result is never 0. The ballot
// is left out, because members can hold the same chosen value under different ballots.
func checksum(e *paxos.Entry) uint64 {
	content := uint64(crc32.Checksum(e.Data, castagnoli))<<32 | uint64(len(e.Data))<<2 | uint64(e.Kind)
	return mix(mix(uint64(e.Instance))^content) | 1
}

// mix spreads each input bit over the whole result, so that differences between checksums do not
// cancel out in a sum.
func mix(x uint64) uint64 {
	const odd = 0x9e3779b97f4a7c15
	x = (x ^ x>>32) * odd
	x = (x ^ x>>29) * odd
	return x ^ x>>32
}

// add adds the next chosen entry to the sum. It ignores entries that the sum already includes,
// which the core may report again after a restart.
func (h *history) add(e *paxos.Entry) {
	if e.Instance <= h.through {
		return
	}
	h.through, h.tail = e.Instance, checksum(e)
	h.sum += h.tail
	if e.Kind == paxos.Noop || h.afterNoop {
		if len(h.checkpoints) == maxCheckpoints {
			h.from = h.checkpoints[0].instance + 1
			h.checkpoints = slices.Delete(h.checkpoints, 0, 1)
		}
		h.checkpoints = append(h.checkpoints, checkpoint{e.Instance, h.sum})
	}
	h.afterNoop = e.Kind == paxos.Noop
}

// conflict compares the running checksums of two members' logs, at the checkpoints that both cover.
// It returns an instance at or before which the logs differ, or 0 if it finds no difference.
func (h *history) conflict(o *history) paxos.Instance {
	from, through := max(h.from, o.from), min(h.through, o.through)
	a, b := h.within(from, through), o.within(from, through)
	for k := range min(len(a), len(b)) {
		if a[k].instance != b[k].instance || a[k].sum-a[0].sum != b[k].sum-b[0].sum {
			return min(a[k].instance, b[k].instance)
		}
	}
	switch {
	case len(a) > len(b):
		return a[len(b)].instance
	case len(b) > len(a):
		return b[len(a)].instance
	case h.through != o.through:
	case len(a) > 0 && h.sum-a[0].sum != o.sum-b[0].sum, h.tail != 0 && o.tail != 0 && h.tail != o.tail:
		return through
	}
	return 0
}

// extendBack lets a member that started from a snapshot take part in log comparisons. Two running
// checksums can be compared only from a common checkpoint (a saved intermediate sum), and a member
// has no checkpoints from before its snapshot.
//
// extendBack therefore replaces this member's history (h) with a peer's history (o), if o begins
// earlier than h and both end with the same entry. The caller must have checked that h and o do not
// conflict.
func (h *history) extendBack(o *history) {
	if o.from < h.from && o.through == h.through && o.tail == h.tail && h.tail != 0 {
		*h = *o
		h.checkpoints = slices.Clone(o.checkpoints)
	}
}

func (h *history) within(from, through paxos.Instance) []checkpoint {
	list := h.checkpoints
	for len(list) > 0 && list[0].instance < from {
		list = list[1:]
	}
	for len(list) > 0 && list[len(list)-1].instance > through {
		list = list[:len(list)-1]
	}
	return list
}
