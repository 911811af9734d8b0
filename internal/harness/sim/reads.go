package sim

import "github.com/phxsql/phxsql/paxos"

// Simulated reads operate on the log itself: a read at instance i sees all entries up to and
// including i. A history of such reads is linearizable if and only if two conditions hold:
//
//   - Each read sees every entry that any proposer or reader had been told about before the read
//     began.
//   - Each read sees only entries that are chosen by the time the read ends.

// maxReads limits a node's outstanding read index requests.
const maxReads = 32

// requestReads makes random nodes request a read index.
func (w *world) requestReads() {
	for _, n := range w.nodes {
		if !n.up || len(n.reads) >= maxReads || w.rng.IntN(2) == 0 {
			continue
		}
		w.reads++
		n.reads[w.reads] = readRequest{w.now, w.checker.visible}
		n.command(paxos.Event{Kind: paxos.EventReadIndex, Token: w.reads})
	}
}

// read processes a read index result. It ignores duplicates and results for requests from before a
// restart.
func (n *node) read(r paxos.ReadIndex) {
	began, ok := n.reads[r.Token]
	if !ok {
		return
	}
	delete(n.reads, r.Token)
	n.w.checker.read(n, began.visible, r.Instance, "by read index")
	n.waiting = append(n.waiting, reader{began.at, r.Instance})
	n.completeReads()
}

// readRequest records when a read began, and the newest instance that any client had observed by
// then.
type readRequest struct {
	at      simTime
	visible paxos.Instance // newest instance that any client had observed
}

// reader is a pending read that waits until its node has applied the log through the read index.
type reader struct {
	began simTime
	index paxos.Instance
}

// completeReads completes each pending read for which the node has applied the log through the read
// index.
func (n *node) completeReads() {
	rest := n.waiting[:0]
	for _, r := range n.waiting {
		if n.declared < r.index {
			rest = append(rest, r)
			continue
		}
		n.w.history.recordRead(n.w, n, r.began, n.declared)
	}
	n.waiting = rest
}

// leaseRead reads the local state if the node holds the lease.
func (n *node) leaseRead() {
	if n.holdsLease() && n.lead.Ready {
		n.w.checker.read(n, n.w.checker.visible, n.declared, "under its lease")
		if n.w.history.on && n.w.rng.IntN(16) == 0 {
			n.w.history.recordRead(n.w, n, n.w.now, n.declared)
		}
	}
}

// read checks that a read was linearizable. The read saw the log through instance i, which must be
// chosen. The argument named began is the newest instance that any client had observed when the
// read started. Instance i must not be older than that.
func (j *checker) read(n *node, began, i paxos.Instance, how string) {
	if j.suspended {
		return
	}
	if i < began {
		j.w.fail("stale-read", "node %d reads %s at instance %d; %d was acknowledged earlier", n.id, how, i, began)
	}
	if i >= paxos.Instance(len(j.decisions)) {
		j.w.fail("early-read", "node %d reads %s at instance %d, which is not decided", n.id, how, i)
	}
	j.visible = max(j.visible, i)
	j.w.stats.Reads++
}
