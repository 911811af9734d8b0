package semisync

import "fmt"

// Tracker records which binary log positions a server has sent, and which of these positions are
// chosen in the replicated log. One Tracker covers all connections to one server process. It is not
// safe for concurrent use.
type Tracker struct {
	sent   Position // newest position received from the server
	chosen Position // newest position through which everything is chosen
	acked  Position // newest position acknowledged on this connection

	// pending holds the binary log end position of each value that is proposed but not yet chosen,
	// oldest first. If a transaction is split into several values, only the last value has a
	// nonzero position.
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

// Propose records that a value ending at p has been proposed to the log. The position is zero if
// the value does not complete a transaction.
func (t *Tracker) Propose(p Position) {
	if p.After(t.sent) {
		panic(fmt.Sprintf("semisync: propose %v, only %v was sent", p, t.sent))
	}
	t.pending = append(t.pending, p)
}

// Skip records that the events ending at p are already in the log. They count as chosen once all
// earlier values are chosen.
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

// Done records that the oldest value in flight is chosen.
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

// Next returns the position to acknowledge, or false if the newest chosen position has already been
// acknowledged. The caller must send the returned position.
func (t *Tracker) Next() (Position, bool) {
	if !t.chosen.After(t.acked) {
		return Position{}, false
	}
	t.acked = t.chosen
	return t.acked, true
}

// Reconnected notes a new connection to the same server process, so that the newest chosen position
// is acknowledged again. The previous acknowledgement may have been lost with the old connection,
// and the server would not request another acknowledgement. This is because the replica reports the
// waiting transactions as received, so the server does not resend them.
func (t *Tracker) Reconnected() { t.acked = Position{} }

// Drained reports whether everything that the server has sent is chosen and
// acknowledged.
func (t *Tracker) Drained() bool {
	return t.head == len(t.pending) && t.acked == t.sent
}

// InFlight returns the number of values that are proposed but not yet chosen.
func (t *Tracker) InFlight() int { return len(t.pending) - t.head }

// Positions returns the newest positions sent, chosen and acknowledged.
func (t *Tracker) Positions() (sent, chosen, acked Position) { return t.sent, t.chosen, t.acked }
