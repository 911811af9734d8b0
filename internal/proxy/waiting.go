package proxy

import (
	"net"
	"time"

	"golang.org/x/sys/unix"

	"github.com/phxsql/phxsql/internal/platform/socket"
)

// When a node or the master is lost, thousands of sessions can need a server at once. Only those that hold
// a slot try to connect. Otherwise their attempts would delay the election, and their logins the clients that
// are working. Sessions that migrate have their own slots, so that they do not queue behind new ones.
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
	waiting      bool          // the session is counted in PortStats.Waiting
}

// beginConnecting returns when the session may make its first attempt, when the limit has passed, or when the
// session has ended. The caller must call the method end.
func (s *session) beginConnecting(hold time.Duration) *connecting {
	now := time.Now()
	c := &connecting{s: s, began: now, limit: now.Add(hold)}
	if !s.migration.inProgress() && !s.port.distant.Load() {
		c.takeSlot()
	}
	return c
}

// failed is called after each failed attempt. It returns when the session may wait for its next one.
func (c *connecting) failed() {
	c.s.port.outage.CompareAndSwap(nil, &c.began)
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
	slots := s.port.newSessionSlots
	if s.migration.inProgress() {
		slots = s.port.migrationSlots
	}
	select {
	case slots <- struct{}{}:
		c.slots = slots
		return
	default:
	}
	c.countAsWaiting()
	timer := time.NewTimer(time.Until(c.limit))
	defer timer.Stop()
	select {
	case slots <- struct{}{}:
		c.slots = slots
	case <-timer.C:
	case <-s.done:
	}
}

func (c *connecting) end() {
	if c.waiting && c.s.port.stats.waiting.Add(-1) == 0 && time.Now().Before(c.limit) {
		c.s.port.outage.Store(nil) // no session is left that would notice the end of the outage
	}
	if c.slots != nil {
		<-c.slots
	}
}

// isDistant reports whether the kernel has measured a round-trip time of at least distantMaster on a TCP
// connection.
func isDistant(c net.Conn) (distant bool) {
	if raw := socket.Raw(c); raw != nil {
		_ = raw.Control(func(fd uintptr) {
			info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
			distant = err == nil && time.Duration(info.Rtt)*time.Microsecond >= distantMaster
		})
	}
	return distant
}
