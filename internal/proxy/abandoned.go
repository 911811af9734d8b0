package proxy

import (
	"sync"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/proxy/state"
)

// Abandoned rolls back abandoned transactions: those of clients that are connected through a member
// that has become unreachable. A machine that loses power or freezes does not close its
// connections, so the transactions that it forwarded to this node stay open. They would hold their
// locks until TCP gives up on the connection. That takes a minute with TCP keepalive, or 15 minutes
// if a response was in flight. Sessions with named locks or table locks are ended for the same reason.
//
// An Abandoned is not safe for concurrent use.
type Abandoned struct {
	proxy *Proxy
	idle  map[*session]uint64 // the sessions that the next Sweep may end, with their last session.activity
}

// Abandoned returns a new Abandoned, whose Sweep method ends this proxy's abandoned transactions.
func (p *Proxy) Abandoned() *Abandoned { return &Abandoned{proxy: p} }

// Sweep ends the forwarded sessions that appear to be abandoned. The callback "lost" reports
// whether a member is unreachable. A session is ended if the member that forwards it was
// unreachable at this Sweep and at the previous Sweep, and the session may hold locks and has had no
// traffic in between. A session with traffic is kept, because a member can be unreachable on its
// peer port and still forward its clients' traffic.
func (a *Abandoned) Sweep(lost func(member uint64) bool) {
	idle, ended := map[*session]uint64{}, map[uint64]int{}
	inventories := sync.OnceValue(a.proxy.inspections.all)
	for _, s := range a.proxy.rw.all() {
		s.mu.Lock()
		member, activity := s.hop.Node, s.activity
		open := s.isForwarded() && s.ending == nil && !s.conversation.Streaming()
		connection, named := s.handshake.Greeting.Connection, s.stages.holding.named
		holds := mayBeInTransaction(&s.conversation) || s.stages.tableLocks.holds || (named && s.conversation.ClientBusy())
		lends := s.stages.rules.permits.lent != nil && s.conversation.Idle()
		s.mu.Unlock()
		if lends && lost(member) { // a lost member cannot return the permits that it holds for concurrency limits
			s.mu.Lock()
			release(&s.stages.rules.permits.lent)
			s.mu.Unlock()
		}
		if !open || !lost(member) {
			continue
		}
		if !holds && !holdsLock(inventories()[connection], named) {
			continue
		}
		if before, suspect := a.idle[s]; !suspect || before != activity {
			idle[s] = activity
		} else if s.finish(ending{kind: endCut, failure: outcomeUnknown("the master has lost contact with the node of this connection")}) {
			ended[member]++
		}
	}
	a.idle = idle
	for member, n := range ended {
		a.proxy.log.Warn("transactions of an unreachable member rolled back", "peer", member, "sessions", n)
	}
}

// holdsLock reports whether an inventory lists a lock. Without an inventory, it returns the assumption.
func holdsLock(i *state.Inventory, assumption bool) bool {
	if i == nil {
		return assumption
	}
	return i.UserLock != "" || i.OtherLock || i.Handler
}

// mayBeInTransaction reports whether a transaction is open, or the running statement may begin one.
// A running statement counts even while it waits for a lock, because it would block other clients
// as soon as the lock is granted. A failed statement counts too, because an ERR packet has no status flags.
func mayBeInTransaction(c *protocol.Conversation) bool {
	mayHaveBegun := c.Status()&wire.StatusAutocommit == 0 && (c.ClientBusy() || c.Summary().Code != 0)
	return !c.Streaming() && (c.Status()&wire.StatusInTransaction != 0 || mayHaveBegun)
}
