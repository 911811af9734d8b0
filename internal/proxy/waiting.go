package proxy

import "time"

// When a node or the master is lost, thousands of sessions can need a server at once. Only those that hold
// a slot try to connect. Otherwise their attempts would delay the election, and their logins the clients that
// are working. Sessions that migrate have their own slots, so that they do not queue behind new ones. So do
// those with a claim, for which the recovery phase waits.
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
	waiting      bool // the session is counted in PortStats.Waiting
}

// beginConnecting returns when the session may make its first attempt, when the limit has passed, or when the
// session has ended. The caller must call the method end.
func (s *session) beginConnecting(hold time.Duration) *connecting {
	now := time.Now()
	c := &connecting{s: s, began: now, limit: now.Add(hold), migrating: s.migration.inProgress()}
	if !c.migrating && !s.port.distant.Load() {
		c.takeSlot()
	}
	return c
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
	if c.slots != nil || s.forwarded() { // the forwarding member limits its sessions
		return
	}
	slots := c.queue()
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

// queue returns the slots for which the session competes.
func (c *connecting) queue() chan struct{} {
	s := c.s
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case !c.migrating:
		return s.port.newSessionSlots
	case s.migration.claim.pending():
		return s.port.claimSlots
	}
	return s.port.migrationSlots
}

func (c *connecting) end() {
	if c.waiting {
		c.s.port.stats.waiting.Add(-1)
	}
	if c.slots != nil {
		<-c.slots
	}
}
