package paxos

// This file implements the read index, which tells any member how far it must apply the log before
// a local read is linearizable.
//
// The member queries the leader, which responds with its newest chosen instance: the read index.
// The leader responds only if its lease is valid when it handles the query, and if it knows
// everything that was chosen before its term. No other member can get a value chosen during the
// lease, so the read index covers everything acknowledged to any proposer or reader before the
// query. A late response is still correct, because a read need only see the writes that completed
// before the query. Queries and responses change no state and may be lost; the requester retries.

// ReadIndex is the result of an EventReadIndex. Once a state machine has applied the log up to
// ReadIndex.Instance, it reflects all operations acknowledged before the event.
type ReadIndex struct {
	Token    uint64
	Instance Instance
}

// readIndex finds out how far this member must apply the log before a linearizable read. A leader
// that can serve reads answers immediately, and a follower asks the leader. If no leader is known,
// or this member leads without a valid lease, the request is dropped.
func (c *Core) readIndex(token uint64) {
	switch {
	case c.lead.canServeReads():
		c.env.answerRead(ReadIndex{token, c.log.chosen})
	case !c.lead.active() && c.leader != 0:
		c.env.send(Message{Kind: MsgReadIndex, To: c.leader, Sent: Time(token)})
	}
}

// canServeReads reports whether this leader is guaranteed to know every chosen value.
func (l *leadership) canServeReads() bool {
	return l.env.now < l.leaseEnd() && l.log.chosen >= l.start
}

func (l *leadership) onReadIndex(m *Message) {
	if l.canServeReads() {
		l.env.send(Message{Kind: MsgReadAt, To: m.From, Ballot: l.acceptor.ballot, Chosen: l.log.chosen, Sent: m.Sent})
	}
}
