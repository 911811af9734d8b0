package sim

import (
	"slices"

	"github.com/anishathalye/porcupine"
	"github.com/phxsql/phxsql/paxos"
)

// The simulated application keeps several lists, and appends each chosen value to one of them. The
// clients' appends and reads must be linearizable with respect to the simulation's true time. The
// linearizability checker Porcupine verifies this at the end of each simulation run, without any
// knowledge of logs, instances or leases.

// lists is the number of lists in the simulated application. With several lists, each list stays
// short, so the linearizability check stays fast.
const lists = 16

// listState is the result of reading a list: its length and a checksum of its elements.
type listState struct {
	length int
	sum    uint64
}

func (g listState) with(id uint64) listState {
	return listState{g.length + 1, (g.sum ^ id) * 1099511628211}
}

// listOp is a client's operation on a list: a read if id is 0, and otherwise an append of id. Reads
// and appends both return the list's resulting length and checksum. The results reveal the order of
// the appends, so the linearizability checker need not try every order.
type listOp struct{ id uint64 }

var listModel = porcupine.Model{
	Init: func() any { return listState{} },
	Step: func(state, input, output any) (bool, any) {
		if op := input.(listOp); op.id != 0 {
			state = state.(listState).with(op.id)
		}
		return state == output, state
	},
}

// element is a value in a list.
type element struct {
	instance paxos.Instance
	upTo     listState // state of the list up to and including this element
}

// history records the clients' appends and reads, for the linearizability check. It is used only in
// simulation runs that include reads.
type history struct {
	on      bool
	appends map[uint64]*porcupine.Operation // by value
	results map[uint64]listState            // results of the appends that were chosen
	reads   [lists][]porcupine.Operation
	content [lists][]element
}

func (h *history) begin(on bool) {
	h.on = on
	h.appends, h.results = map[uint64]*porcupine.Operation{}, map[uint64]listState{}
}

// never is the return time of an operation whose outcome is unknown to its client.
const never = 1 << 62

func (h *history) proposed(w *world, n *node, id uint64) {
	if h.on {
		h.appends[id] = &porcupine.Operation{ClientId: n.index, Input: listOp{id}, Call: int64(w.now), Return: never}
	}
}

func (h *history) acked(w *world, id uint64, err error) {
	if op := h.appends[id]; op != nil && err == nil {
		op.Return = int64(w.now)
	}
}

// decided applies a newly chosen value to the simulated application, which appends each value to
// one of several lists. The value's ID selects the list.
func (h *history) decided(id uint64, i paxos.Instance) {
	if !h.on {
		return
	}
	list := &h.content[id%lists]
	var before listState
	if len(*list) > 0 {
		before = (*list)[len(*list)-1].upTo
	}
	h.results[id] = before.with(id)
	*list = append(*list, element{i, h.results[id]})
}

// at returns the state of a list after applying everything through instance i.
func (h *history) at(key int, i paxos.Instance) listState {
	list := h.content[key]
	k, _ := slices.BinarySearchFunc(list, i+1, func(e element, i paxos.Instance) int { return int(int64(e.instance) - int64(i)) })
	if k == 0 {
		return listState{}
	}
	return list[k-1].upTo
}

// recordRead records a simulated client's read of a random list, for the linearizability check. The
// read began at the given time and ends now. It sees the log up to and including the given
// instance, which is the newest that the node has applied.
func (h *history) recordRead(w *world, n *node, began simTime, through paxos.Instance) {
	if !h.on {
		return
	}
	key := w.rng.IntN(lists)
	h.reads[key] = append(h.reads[key], porcupine.Operation{
		ClientId: n.index, Input: listOp{}, Output: h.at(key, through), Call: int64(began), Return: int64(w.now),
	})
}

// check verifies that the history of each list is linearizable. It omits each append whose value
// was never chosen. Such an append had no effect on any list, and was never acknowledged.
func (h *history) check(w *world) {
	if !h.on {
		return
	}
	ops := h.reads
	for id := uint64(1); id < uint64(len(w.checker.values)); id++ {
		if op := h.appends[id]; op != nil && h.results[id] != (listState{}) {
			op.Output = h.results[id]
			ops[id%lists] = append(ops[id%lists], *op)
		}
	}
	for key := range ops {
		if len(ops[key]) == 0 {
			continue
		}
		w.stats.Histories++
		w.stats.Ops += len(ops[key])
		if !porcupine.CheckOperations(listModel, ops[key]) {
			w.fail("linearizability", "the history of list %d, of %d operations, is not linearizable", key, len(ops[key]))
		}
	}
}
