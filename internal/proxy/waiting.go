package proxy

import (
	"time"

	"github.com/phxsql/phxsql/internal/proxy/order"
)

// When a node or the master is lost, thousands of sessions can need a server at once. Only those that hold
// a slot try to connect. Otherwise their attempts would delay the election, and their logins the clients that
// are working. Sessions that migrate have their own slots, so that they do not queue behind new
// ones.
// Those with a claim precede them, and keep their place until the claim is done; see package order.
const (
	newSessionSlots = 8
	migrationSlots  = 64
	// distantMaster is the round-trip time from which a session needs a slot only after a failed attempt. The
	// slots would otherwise limit the rate of connections.
	distantMaster = time.Millisecond
)

// connecting is the place of a session of the read-write port among those that need a server.
type connecting struct {
	s            *session
	began, limit time.Time
	slots        chan struct{} // the channel in which the session holds a slot; nil if it has none
	migrating    bool
	claim        *order.Ticket // nil if the session has no claim
	waiting      bool          // the session is counted in PortStats.Waiting
}

// beginConnecting returns when the session may make its first attempt, when the limit has passed, or when the
// session has ended. The caller must call the method end.
func (s *session) beginConnecting(hold time.Duration) *connecting {
	now := time.Now()
	c := &connecting{s: s, began: now, limit: now.Add(hold), migrating: s.migration.inProgress()}
	if !c.migrating && !s.port.distant.Load() {
		c.takeSlot()
	}
	if c.migrating {
		c.claim = s.migration.queueClaim()
	}
	return c
}

// awaitTurn precedes each attempt. It returns false if the session has missed the recovery phase
// meanwhile.
func (c *connecting) awaitTurn() bool {
	if !c.migrating {
		return true
	}
	ticket := c.claim
	if ticket == nil { // the claims that are waiting go first
		ticket = c.s.port.claims.Enter(order.Claim{})
		defer ticket.Leave()
	}
	c.waitFor(ticket.Await())
	return c.claim == nil || !c.s.migration.hasMissedPhase()
}

// waitFor returns when the channel is closed, the limit has passed, or the session has ended.
func (c *connecting) waitFor(admitted <-chan struct{}) {
	for {
		select {
		case <-admitted:
			return
		default:
		}
		c.countAsWaiting()
		if left := c.timeLeft(); left <= 0 || !await(admitted, c.s.done, left) {
			return
		}
	}
}

// timeLeft is like migration.timeLeft. The limit of a new session is fixed.
func (c *connecting) timeLeft() time.Duration {
	if c.migrating {
		return c.s.migration.timeLeft()
	}
	return time.Until(c.limit)
}

// expired reports whether the session must stop waiting.
func (c *connecting) expired() bool {
	return c.timeLeft() <= 0 && (!c.migrating || !c.s.migration.answerFromLog())
}

// failed is called after each failed attempt. It returns when the session may wait for its next one.
func (c *connecting) failed() {
	c.countAsWaiting()
	c.takeSlot()
}

func (c *connecting) countAsWaiting() {
	if !c.waiting {
		c.waiting = true
		c.s.port.stats.waiting.Add(1)
	}
}

func (c *connecting) takeSlot() {
	s := c.s
	if c.slots != nil || c.claim != nil || s.forwarded() { // the forwarding member limits its sessions
		return
	}
	slots := s.port.newSessionSlots
	if c.migrating {
		slots = s.port.migrationSlots
	}
	select {
	case slots <- struct{}{}:
		c.slots = slots
		return
	default:
	}
	c.countAsWaiting()
	for left := c.timeLeft(); left > 0; left = c.timeLeft() {
		select {
		case slots <- struct{}{}:
			c.slots = slots
			return
		case <-s.done:
			return
		case <-time.After(left):
		}
	}
}

func (c *connecting) end() {
	if c.waiting {
		c.s.port.stats.waiting.Add(-1)
	}
	if c.slots != nil {
		<-c.slots
	}
}
