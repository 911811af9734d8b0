package drill

import (
	"cmp"
	"math"
	"slices"

	"github.com/anishathalye/porcupine"
)

// This file checks the linearizability of a register's history. The workload writes each value only
// once, so the value that a read returns identifies the write that it saw. In this case,
// linearizability can be decided without searching through the possible orders of the operations
// (Gibbons and Korach, "Testing Shared Memories", 1997). Such a search would take time exponential
// in the number of writes whose outcome is unknown.

// zone is the time interval in which a register must hold a certain value. It is computed from the
// write of that value and all reads that returned the value. One bound is the earliest end of these
// operations, and the other is their latest start. If the earliest end comes first, the register
// must hold the value throughout the interval. For example, a write that ends at time 2 and a read
// that starts at time 5 require the value from 2 to 5. Otherwise all the operations overlap, and it
// is enough that the register holds the value at some moment in the interval.
type zone struct {
	written, firstReturn, lastCall int64
}

// linearizable checks the history of one register, which is initially 0.
func linearizable(history []porcupine.Operation) bool {
	zones := map[int64]*zone{0: {math.MinInt64, math.MinInt64, math.MinInt64}}
	for _, o := range history {
		if op := o.Input.(registerOp); op.write {
			zones[op.value] = &zone{o.Call, o.Return, o.Call}
		}
	}
	for _, o := range history {
		if o.Input.(registerOp).write {
			continue
		}
		z := zones[o.Output.(int64)]
		if z == nil || o.Return < z.written {
			return false
		}
		z.firstReturn, z.lastCall = min(z.firstReturn, o.Return), max(z.lastCall, o.Call)
	}
	var held, brief []*zone
	for _, z := range zones {
		if z.firstReturn < z.lastCall {
			held = append(held, z)
		} else {
			brief = append(brief, z)
		}
	}
	slices.SortFunc(held, func(a, b *zone) int { return cmp.Compare(a.firstReturn, b.firstReturn) })
	for i := 1; i < len(held); i++ {
		if held[i].firstReturn < held[i-1].lastCall {
			return false
		}
	}
	return !slices.ContainsFunc(brief, func(z *zone) bool {
		i, _ := slices.BinarySearchFunc(held, z.lastCall, func(h *zone, at int64) int { return cmp.Compare(h.firstReturn, at) })
		return i > 0 && z.firstReturn < held[i-1].lastCall
	})
}
