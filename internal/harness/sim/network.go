package sim

import "github.com/phxsql/phxsql/paxos"

// network delivers messages between nodes, and may delay, duplicate or drop them.
type network struct {
	w    *world
	cut  [8][8]bool       // cut[from][to] is true if that link is cut
	last [2][8][8]simTime // arrival time of the last ordered message, by lane and link; urgent messages have their own lane
}

// healAll restores all links.
func (l *network) healAll() { l.cut = [8][8]bool{} }

// divide cuts the links for which the given function returns true, and restores all other links.
func (l *network) divide(cut func(from, to *node) bool) {
	for i, from := range l.w.nodes {
		for j, to := range l.w.nodes {
			l.cut[i][j] = i != j && cut(from, to)
		}
	}
}

// cutOneWay cuts the link from one node to another, but not the reverse link.
func (l *network) cutOneWay(from, to int) { l.cut[from][to] = from != to }

// separate cuts a node off from all others.
func (l *network) separate(n *node) {
	for i := range l.w.nodes {
		l.cut[i][n.index], l.cut[n.index][i] = i != n.index, i != n.index
	}
}

// connect lets two nodes reach each other.
func (l *network) connect(a, b *node) {
	l.cut[a.index][b.index], l.cut[b.index][a.index] = false, false
}

// partition splits the nodes into two random sides.
func (l *network) partition() {
	side := l.w.rng.Uint32()
	l.divide(func(from, to *node) bool { return side>>from.index&1 != side>>to.index&1 })
}

// isolate cuts some of a node's links. It chooses at random which directions to cut (incoming,
// outgoing or both), and whether to cut the links to all other nodes or only to some.
func (l *network) isolate(n *node) {
	w := l.w
	if n == nil {
		return
	}
	in, out := w.rng.IntN(3) > 0, w.rng.IntN(3) > 0
	some := w.rng.IntN(3) == 0
	for i := range w.nodes {
		if i == n.index || (some && w.rng.IntN(2) == 0) {
			continue
		}
		l.cut[i][n.index] = in
		l.cut[n.index][i] = out
	}
}

// send simulates the transmission of a message: it schedules the delivery, or drops the message.
func (l *network) send(from *node, m *paxos.Message) {
	w := l.w
	to := w.node(m.To)
	if w.faults.duel != nil && m.Kind == paxos.MsgPromise && m.Reject == paxos.RejectNone {
		w.faults.resumeDuel(from, to)
	}
	w.print.sent(w.now, m)
	cut := l.cut[from.index][to.index]
	held := cut && w.chance(w.p.hold)
	lost := (cut && !held) || (!w.faultsOff && w.chance(w.p.loss))
	if w.script != nil && !lost {
		lost = !w.script.passes(m)
	}
	if w.tracing {
		w.tracef("n%d sends %v lost=%v held=%v", from.id, m, lost, held)
	}
	if lost {
		return
	}
	l.deliver(from, to, m, held)
	if !w.faultsOff && w.chance(w.p.dup) {
		l.deliver(from, to, m, true)
	}
}

func (l *network) deliver(from, to *node, m *paxos.Message, late bool) {
	w := l.w
	d := w.between(w.p.delayMin, w.p.delayMax)
	if late || (!w.faultsOff && w.chance(w.p.stale)) {
		d = w.between(w.p.delayMin, w.p.staleMax)
		late = true
	}
	at := w.now + simTime(d)
	if (w.p.ordered || w.faultsOff) && !late {
		lane := 0
		if urgent(m) {
			lane = 1
		}
		at = max(at, l.last[lane][from.index][to.index]+1)
		l.last[lane][from.index][to.index] = at
	}
	c := m // no copy is needed: a replica never modifies a message after sending it
	if late || w.p.codec || from.old {
		c = new(*m)
	}
	if w.p.codec {
		b := m.AppendTo(nil)
		got, err := paxos.DecodeMessage(b)
		if err != nil || len(b) != m.EncodedSize() {
			w.fail("codec", "%v: %v", m, err)
		}
		*c = got
	}
	if from.old {
		c.Lease = 0
	}
	w.queue.push(item{at: at, kind: itemMessage, node: to.index, msg: c})
}

// side is a set of nodes that can talk with each other.
type side map[paxos.NodeID]bool

// sides splits the nodes into two sets. The first set holds node k and every node that k can send
// to. The second set holds the remaining nodes.
func (l *network) sides(k int) (with, rest side) {
	with, rest = side{}, side{}
	for i, n := range l.w.nodes {
		if l.cut[k][i] {
			rest[n.id] = true
		} else {
			with[n.id] = true
		}
	}
	return with, rest
}

func (s side) voters(ms paxos.Members) int {
	count := 0
	for _, m := range ms.List {
		if m.Votes() && s[m.ID] {
			count++
		}
	}
	return count
}

func (s side) majority(ms paxos.Members) bool { return s.voters(ms) >= ms.Quorum() }

func (s side) any(ms paxos.Members) bool { return s.voters(ms) > 0 }
