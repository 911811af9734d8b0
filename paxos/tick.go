package paxos

func (c *Core) tick() {
	c.tickedAt = c.env.now
	if len(c.env.eff.Records) == 0 {
		c.log.recordChosen()
	}
	c.grants.relaxBound()
	switch {
	case !c.lead.active():
		c.tickFollower()
	case c.lead.lapsedForLong():
		c.stepDown()
	case !c.lead.raising:
		c.lead.tick()
	case c.env.now >= c.candidate.try.sentAt.Add(2*c.env.cfg.Heartbeat): // resend the Prepare, because a request or a promise may have been lost
		if !c.candidate.resendPrepare() {
			c.prepare(true)
		}
	}
}

func (c *Core) tickFollower() {
	now := c.env.now
	if c.leader != 0 && !c.grants.valid() {
		c.leader = 0
	}
	switch {
	case now < c.candidate.at || c.grants.valid() || now < c.grants.barred:
	case c.candidate.mayLead():
		c.leader = 0
		if c.candidate.preVote() {
			c.prepare(false)
		}
	default:
		// This member hears from no leader and cannot campaign, so ask the other members for chosen
		// entries. This member may have missed the membership change that added the current leader.
		c.candidate.postpone(now.Add(c.grants.grace()))
		c.log.askAll(0)
	}
}

// idleHeartbeats is the interval between ticks, in heartbeats, when there is no work to do.
const idleHeartbeats = 10

// Deadline returns when the next tick is due. The result can change with each event. An early tick
// is harmless; a late tick delays heartbeats or an election.
//
// The interval between ticks is at least a tenth of a heartbeat, and at most idleHeartbeats
// heartbeats. The interval is at most one heartbeat if this member leads, or if it has not yet
// written a RecordChosen for its newest chosen instance.
func (c *Core) Deadline() Time {
	heartbeat := c.env.cfg.Heartbeat
	at := c.tickedAt.Add(heartbeat)
	switch {
	case !c.lead.active():
		if c.log.chosen == c.log.recorded {
			at = c.tickedAt.Add(idleHeartbeats * heartbeat)
		}
		at = min(at, max(c.candidate.at, c.grants.end, c.grants.barred))
	case c.lead.raising:
		at = min(at, c.candidate.try.sentAt.Add(2*heartbeat))
	default:
		at = min(at, c.lead.deadline())
	}
	return max(at, c.tickedAt.Add(heartbeat/10))
}
