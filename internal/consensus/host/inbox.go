package host

import (
	"slices"
	"sync"

	"github.com/phxsql/phxsql/paxos"
)

// inbox holds the input of a group until its next turn, and blocks proposers while too
// much of it is queued.
type inbox struct {
	diskFull func() bool // the log has no room

	mu     sync.Mutex // guards what follows
	room   *sync.Cond // signalled when the queue shrinks, or diskFull, leads or closed changes
	next   input
	spare  []paxos.Message // memory for next.msgs
	queue  proposals
	leads  bool // proposals are accepted
	closed bool
}

// input is what a turn takes from the inbox.
type input struct {
	reconnected []paxos.NodeID
	refused     []paxos.NodeID
	urgent      []paxos.Message // of leases, which do not wait behind entries
	msgs        []paxos.Message
	events      []paxos.Event
	inspections []func(*paxos.Core)
	ticked      bool
}

func (in *inbox) init(diskFull func() bool) {
	in.diskFull, in.room = diskFull, sync.NewCond(&in.mu)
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

func (in *inbox) inspect(look func(*paxos.Core)) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.next.inspections = append(in.next.inspections, look)
}

// take returns the input of a turn. more says that messages are left, because there were
// too many bytes for one turn.
func (in *inbox) take() (got input, more bool) {
	in.mu.Lock()
	defer in.mu.Unlock()
	got = in.next
	if n := portion(got.msgs); n < len(got.msgs) {
		rest := got.msgs
		got.msgs = append(in.spare[:0], rest[:n]...)
		in.next, in.spare = input{msgs: slices.Delete(rest, 0, n)}, nil
		return got, true
	}
	in.next, in.spare = input{msgs: in.spare}, nil
	return got, false
}

// portion is how many messages a turn takes.
func portion(msgs []paxos.Message) int {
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

// maxSpare limits the memory that is kept for messages, so that a burst does not hold it.
const maxSpare = 1024

// reuse takes back the memory of messages that a turn has processed.
func (in *inbox) reuse(msgs []paxos.Message) {
	if cap(msgs) > maxSpare {
		return
	}
	clear(msgs)
	in.mu.Lock()
	defer in.mu.Unlock()
	in.spare = msgs[:0]
}

// propose queues a proposal. It blocks while the queue is full; while the disk is full too,
// only if waitForDisk is set.
func (in *inbox) propose(p proposal, waitForDisk bool) error {
	in.mu.Lock()
	defer in.mu.Unlock()
	refused := func() bool { return !waitForDisk && in.diskFull() }
	for in.leads && !in.closed && in.queue.bytes >= maxQueued && !refused() {
		in.room.Wait()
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

// takeProposals appends the oldest proposals, as many as a turn carries, to a batch and
// reports whether some are left.
func (in *inbox) takeProposals(batch []proposal) (taken []proposal, more bool) {
	in.mu.Lock()
	defer in.mu.Unlock()
	before := in.queue.bytes
	taken, more = in.queue.take(batch, maxTurn, maxTurnBytes)
	if before >= maxQueued && in.queue.bytes < maxQueued {
		in.room.Broadcast()
	}
	return taken, more
}

// putBack queues proposals again, before all others.
func (in *inbox) putBack(list []proposal) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.queue.putBack(list)
}

// lead says whether proposals are accepted from now on. In a new term it returns those that
// were queued in the old one, which fail with it.
func (in *inbox) lead(leads, newTerm bool) (lost []proposal) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.leads = leads
	if newTerm {
		lost = in.queue.drain()
	}
	in.room.Broadcast()
	return lost
}

// close refuses all further proposals and returns those that were queued.
func (in *inbox) close() []proposal {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.closed = true
	in.room.Broadcast()
	return in.queue.drain()
}

// recheck lets blocked proposers look again at whether the disk is full.
func (in *inbox) recheck() {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.room.Broadcast()
}
