package host

import (
	"slices"
	"sync"

	"github.com/phxsql/phxsql/paxos"
)

// inbox holds the input of a group until the next turn of its event loop. It blocks proposers while
// too many proposals are queued.
type inbox struct {
	diskFull func() bool // reports whether the log disk is full

	mu      sync.Mutex // guards the fields below
	changed *sync.Cond // signaled when the queue shrinks, or diskFull, leads or closed changes
	next    input
	spare   []paxos.Message // a used slice, kept for reuse as next.msgs
	queue   proposals
	leads   bool // this member is the leader, so proposals are accepted
	closed  bool
}

// input is what one turn of the event loop takes from the inbox.
type input struct {
	reconnected []paxos.NodeID
	refused     []paxos.NodeID
	urgent      []paxos.Message // lease messages, which must not wait behind entries
	msgs        []paxos.Message
	events      []paxos.Event
	inspections []func(*paxos.Core)
	ticked      bool
}

func (in *inbox) init(diskFull func() bool) {
	in.diskFull, in.changed = diskFull, sync.NewCond(&in.mu)
}

func (in *inbox) receive(msgs []paxos.Message) {
	in.mu.Lock()
	defer in.mu.Unlock()
	for i := range msgs {
		if k := msgs[i].Kind; k == paxos.MsgRenew || k == paxos.MsgRenewed {
			in.next.urgent = append(in.next.urgent, msgs[i])
			continue
		}
		in.next.msgs = append(in.next.msgs, msgs[i])
	}
}

func (in *inbox) reconnect(id paxos.NodeID) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.next.reconnected = append(in.next.reconnected, id)
}

func (in *inbox) refuse(id paxos.NodeID) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.next.refused = append(in.next.refused, id)
}

func (in *inbox) tick() {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.next.ticked = true
}

func (in *inbox) add(ev paxos.Event) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.next.events = append(in.next.events, ev)
}

func (in *inbox) inspect(f func(*paxos.Core)) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.next.inspections = append(in.next.inspections, f)
}

// take returns the input for one turn of the event loop. The second result is true if messages
// remain in the inbox because of the byte limit of a turn.
func (in *inbox) take() (got input, more bool) {
	in.mu.Lock()
	defer in.mu.Unlock()
	got = in.next
	if n := turnMessageCount(got.msgs); n < len(got.msgs) {
		rest := got.msgs
		got.msgs = append(in.spare[:0], rest[:n]...)
		in.next, in.spare = input{msgs: slices.Delete(rest, 0, n)}, nil
		return got, true
	}
	in.next, in.spare = input{msgs: in.spare}, nil
	return got, false
}

// turnMessageCount returns how many of the messages one turn processes.
func turnMessageCount(msgs []paxos.Message) int {
	bytes := 0
	for i := range msgs {
		for k := range msgs[i].Entries {
			bytes += len(msgs[i].Entries[k].Data)
		}
		if bytes >= maxTurnBytes {
			return i + 1
		}
	}
	return len(msgs)
}

// maxSpare limits the capacity of the reused message slice, so that a burst does not pin memory.
const maxSpare = 1024

// reuse keeps a slice of processed messages, so that its memory can hold later messages.
func (in *inbox) reuse(msgs []paxos.Message) {
	if cap(msgs) > maxSpare {
		return
	}
	clear(msgs)
	in.mu.Lock()
	defer in.mu.Unlock()
	in.spare = msgs[:0]
}

// propose queues a proposal, and blocks while the queue is full. If the disk is full and
// waitForDisk is false, propose fails with ErrDiskFull instead of blocking.
func (in *inbox) propose(p proposal, waitForDisk bool) error {
	in.mu.Lock()
	defer in.mu.Unlock()
	refused := func() bool { return !waitForDisk && in.diskFull() }
	for in.leads && !in.closed && in.queue.bytes >= maxQueued && !refused() {
		in.changed.Wait()
	}
	switch {
	case in.closed:
		return ErrClosed
	case !in.leads:
		return ErrNotLeader
	case refused():
		return ErrDiskFull
	}
	in.queue.put(p)
	return nil
}

// takeProposals appends the oldest proposals to batch, up to the limits of a turn, and reports
// whether any remain.
func (in *inbox) takeProposals(batch []proposal) (taken []proposal, more bool) {
	in.mu.Lock()
	defer in.mu.Unlock()
	before := in.queue.bytes
	taken, more = in.queue.take(batch, maxTurn, maxTurnBytes)
	if before >= maxQueued && in.queue.bytes < maxQueued {
		in.changed.Broadcast()
	}
	return taken, more
}

// putBack returns proposals to the front of the queue.
func (in *inbox) putBack(list []proposal) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.queue.putBack(list)
}

// setLeader records whether this member leads, and therefore accepts proposals. If newTerm is set,
// it removes and returns the proposals that were queued in the old term. The caller must report an
// error for each of them.
func (in *inbox) setLeader(leads, newTerm bool) (lost []proposal) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.leads = leads
	if newTerm {
		lost = in.queue.drain()
	}
	in.changed.Broadcast()
	return lost
}

// close refuses all further proposals and returns those that were queued.
func (in *inbox) close() []proposal {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.closed = true
	in.changed.Broadcast()
	return in.queue.drain()
}

// recheck wakes blocked proposers so that they check again whether the disk is full.
func (in *inbox) recheck() {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.changed.Broadcast()
}
