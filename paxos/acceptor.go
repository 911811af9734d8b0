package paxos

// acceptor implements phases 1b and 2b. It tracks what this member has promised and accepted, and
// how much of that is durable and acknowledged.
type acceptor struct {
	env          *env
	log          *log
	promised     Ballot
	ballot       Ballot   // ballot of the leader whose entries are accepted; that leader may be this member
	held         Instance // every entry up to this instance is either chosen, or accepted under the current ballot
	leaderChosen Instance // highest instance that a leader has announced as chosen
	durable      Instance // last accepted instance that is on disk; valid only while durableAt == ballot
	durableAt    Ballot
	acked        Instance // highest instance acknowledged under the current ballot; the acknowledgment may still await a sync
	ack          Message  // the scheduled acknowledgment, to be sent after a sync; valid only if ackDue is set
	ackDue       bool
}

// promise raises the promised ballot to b, and writes it to disk. The promised ballot must never
// decrease. It therefore has its own record, instead of being derived from the ballots of the
// stored entries, which can be overwritten.
func (a *acceptor) promise(b Ballot) {
	if !a.promised.Less(b) {
		return
	}
	a.promised = b
	a.env.sawRound(b)
	a.env.record(Record{Kind: RecordPromise, Ballot: b})
}

// unchosenEntries returns the entries that a promise must report: the accepted entries, starting at
// instance first, that are not known to be chosen. Config.MaxInflight bounds their size.
func (a *acceptor) unchosenEntries(first Instance) []Entry {
	const noLimit = 1 << 62
	last := a.log.win.last()
	if first = max(first, a.log.chosen+1); last < first {
		return nil
	}
	es := a.log.win.from(first, last, noLimit)
	out := es[:0]
	for _, e := range es {
		if e.Kind != 0 { // skip holes
			out = append(out, e)
		}
	}
	return out
}

// follow switches the acceptor to a leader's ballot b. Entries that this member accepted under an
// earlier ballot do not count as accepted under b. The leader must therefore send the entries for
// those instances again, unless they are already chosen.
func (a *acceptor) follow(b Ballot) {
	if a.ballot != b {
		a.lead(b)
		a.acked, a.ackDue = 0, false
	}
	a.promise(b)
}

// lead switches the acceptor to this member's own ballot, when the member becomes the leader.
func (a *acceptor) lead(b Ballot) { a.ballot, a.held = b, a.log.chosen }

// accept stores the entries of the MsgAccept m that this member does not have yet. The first result
// (gap) is true if entries before m.First are missing, or if the entries of m are not contiguous.
// The second result (fresh) is true if at least one entry was stored.
func (a *acceptor) accept(m *Message) (gap, fresh bool) {
	if m.First > a.held+1 {
		return true, false
	}
	for i := range m.Entries {
		e := m.Entries[i]
		if e.Instance != m.First+Instance(i) {
			return true, fresh // the instances are not contiguous: ignore the rest
		}
		if e.Instance <= a.held {
			continue
		}
		e.Ballot = m.Ballot
		a.log.store(e)
		a.held = e.Instance
		fresh = true
	}
	a.log.adoptFirstMembers()
	return false, fresh
}

// acceptOwn accepts a proposal of this member.
func (a *acceptor) acceptOwn(e Entry) {
	a.log.store(e)
	a.held = e.Instance
	a.ack = Message{Kind: MsgAccepted, To: a.env.cfg.Self, Ballot: a.ballot, Through: a.held, Received: a.held, First: a.held + 1}
	a.ackDue = true
}

// acknowledged reports whether this member has acknowledged all entries that it has accepted under
// the current ballot.
func (a *acceptor) acknowledged() bool { return a.durableAt == a.ballot && a.acked >= a.held }

// acknowledge schedules m to be sent once the entries it covers are durable. It replaces any
// acknowledgment that is still scheduled.
func (a *acceptor) acknowledge(m Message) { a.ack, a.ackDue = m, true }

// dropAck discards an acknowledgment that was scheduled under another ballot.
func (a *acceptor) dropAck() { a.ackDue = false }

// sendAck queues the scheduled MsgAccepted, to be sent to the leader after the next sync. It also
// queues a copy for this member itself. The Core does no I/O, so the arrival of that copy is what
// tells it that the sync has completed.
func (a *acceptor) sendAck() {
	if !a.ackDue {
		return
	}
	a.ackDue = false
	a.acked = a.ack.Through
	a.env.sendAfterSync(a.ack)
	if self := a.env.cfg.Self; a.ack.To != self {
		own := a.ack
		own.To = self
		a.env.sendAfterSync(own)
	}
}

// ackLearned schedules a MsgAccepted for entries that this member has just received in a MsgLearn,
// so that the leader learns of this member's progress.
func (a *acceptor) ackLearned(leader NodeID, able bool) {
	if a.ballot.IsZero() || leader == 0 {
		return
	}
	if !a.ackDue {
		a.acknowledge(Message{Kind: MsgAccepted, To: leader, Ballot: a.ballot, Able: able})
	}
	a.ack.Received = a.held
	a.ack.Through = a.held
	a.ack.Chosen = a.log.chosen
	a.ack.First = max(a.ack.First, a.held+1)
}

// onDurable records that everything through m.Through is durable on this member. It returns false,
// and records nothing, if m is not for the current ballot.
func (a *acceptor) onDurable(m *Message) bool {
	if m.Ballot != a.ballot {
		return false
	}
	if a.durableAt != a.ballot {
		a.durableAt, a.durable = a.ballot, 0
	}
	a.durable = max(a.durable, m.Through)
	return true
}

// noteLeaderChosen records a leader's announcement that everything through i is chosen.
func (a *acceptor) noteLeaderChosen(i Instance) { a.leaderChosen = max(a.leaderChosen, i) }

// provenChosen returns the last instance that this member may treat as chosen, based on the
// leader's announcement. The leader announces only "chosen through instance i", without the values.
// A local entry is certain to have the chosen value only if this member accepted it under the same
// leader's ballot. The entry must also be durable.
func (a *acceptor) provenChosen() Instance {
	if a.durableAt != a.ballot {
		return 0
	}
	return min(a.leaderChosen, a.durable)
}

// learned is called after entries have become chosen. It advances a.held, the end of this member's
// contiguous entries, past the chosen entries, because they need not be accepted again.
func (a *acceptor) learned() { a.held = max(a.held, a.log.chosen) }

// preempted reports whether the entries es show that another member has been the leader since this
// member won its ballot. That is the case if an entry has a higher ballot, and its instance is not
// known to be chosen.
func (a *acceptor) preempted(es []Entry) bool {
	for i := range es {
		if es[i].Instance > a.log.chosen && a.ballot.Less(es[i].Ballot) {
			return true
		}
	}
	return false
}

// Promised returns the highest ballot that this member has promised.
func (c *Core) Promised() Ballot { return c.acceptor.promised }

// Heard returns the newest instance that a leader has announced as chosen, or Chosen if that is
// higher.
func (c *Core) Heard() Instance { return max(c.acceptor.leaderChosen, c.log.chosen) }
