package semisync

import "fmt"

// Tracker determines which binary log position may be acknowledged to a server. It records which
// positions the server has sent, and which of them are chosen, that is, committed to the replicated
// log. One Tracker covers all connections to one server process. It is not safe for concurrent use.
type Tracker struct {
	sent   Position // newest position received from the server
	chosen Position // newest position through which everything is chosen
	acked  Position // newest position acknowledged on this connection

	// pending holds the binary log end position of each entry that is proposed to the replicated
	// log but not yet committed, oldest first. If a transaction is split into several entries, only
	// the last one has a nonzero position.
	pending []Position
	head    int // pending[:head] are already chosen
}

// Sent records that the server has sent everything up to p. An older position is normal, because
// the server resends events after a reconnect.
func (t *Tracker) Sent(p Position) {
	if p.After(t.sent) {
		t.sent = p
	}
}

// Propose records that an entry has been proposed to the replicated log. The entry ends at the
// binary log position p. Pass the zero position if the entry does not complete a transaction.
func (t *Tracker) Propose(p Position) {
	if p.After(t.sent) {
		panic(fmt.Sprintf("semisync: propose %v, only %v was sent", p, t.sent))
	}
	t.pending = append(t.pending, p)
}

// Skip records that the events ending at p need not be proposed, because the replicated log already
// has them. The position p can be acknowledged as soon as all earlier proposals are committed.
func (t *Tracker) Skip(p Position) {
	if p.After(t.sent) {
		panic(fmt.Sprintf("semisync: skip %v, only %v was sent", p, t.sent))
	}
	if t.head == len(t.pending) {
		t.advance(p)
		return
	}
	if last := &t.pending[len(t.pending)-1]; p.After(*last) {
		*last = p
	}
}

// Done records that the oldest proposed entry has been committed to the replicated log.
func (t *Tracker) Done() {
	if t.head == len(t.pending) {
		panic("semisync: a completed value was never proposed")
	}
	t.advance(t.pending[t.head])
	t.head++
	switch {
	case t.head == len(t.pending):
		t.pending, t.head = t.pending[:0], 0
	case t.head >= 1024 && t.head*2 >= len(t.pending):
		t.pending = t.pending[:copy(t.pending, t.pending[t.head:])]
		t.head = 0
	}
}

func (t *Tracker) advance(p Position) {
	if p.After(t.chosen) {
		t.chosen = p
	}
}

// Next returns the newest binary log position that is committed to the replicated log. The caller
// must send the server an acknowledgement for it. Next returns false if that position has already
// been acknowledged.
func (t *Tracker) Next() (Position, bool) {
	if !t.chosen.After(t.acked) {
		return Position{}, false
	}
	t.acked = t.chosen
	return t.acked, true
}

// Reconnected records a new connection to the same server process, so that Next repeats the latest
// acknowledgement, which may have been lost with the old connection. The server would never request
// that acknowledgement again, because it requests one only when it sends a transaction. It does not
// send the waiting transactions again, because the replica reports them as already received when it
// connects.
func (t *Tracker) Reconnected() { t.acked = Position{} }

// Drained reports whether everything that the server has sent is committed to the replicated log,
// and has been acknowledged to the server.
func (t *Tracker) Drained() bool {
	return t.head == len(t.pending) && t.acked == t.sent
}

// InFlight returns the number of entries that were proposed to the replicated log, but are not yet
// committed.
func (t *Tracker) InFlight() int { return len(t.pending) - t.head }

// Positions returns the newest binary log position that the server has sent, the newest that is
// committed to the replicated log, and the newest that has been acknowledged.
func (t *Tracker) Positions() (sent, chosen, acked Position) { return t.sent, t.chosen, t.acked }
