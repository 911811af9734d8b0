package proxy

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/proxy/placement"
	"github.com/phxsql/phxsql/internal/proxy/state"
)

// Stats holds the counters of both ports since the proxy started.
type Stats struct {
	RW, RO PortStats
	Reads  ReadStats
	// MasterReads counts the reads of the splitting port that the master has run, by reason.
	MasterReads map[placement.Reason]uint64
	Statements  StatementStats
	Replays     ReplayStats
}

// ReadStats describes the data and the route of the read-only port.
type ReadStats struct {
	Staleness       time.Duration // see Options.Staleness
	Forwarding      bool          // new sessions go to another member
	ForwardFailures uint64        // sessions that the other member did not accept
}

// PortStats holds the counters of one port.
type PortStats struct {
	Open       int64  // sessions that currently have a server
	Waiting    int64  // connections that are currently waiting for a route
	Deferred   int64  // idle sessions that have left their server, and have not connected to another one yet
	Accepted   uint64 // connections that the port has accepted
	Hops       uint64 // accepted connections that another member forwarded
	Closed     uint64 // sessions that their client or server ended
	Cut        uint64 // sessions ended by Cut, a lost lease, or a change of master
	Drained    uint64 // sessions ended by Drain
	Refused    uint64 // connections that got no server, and logins that failed in the proxy
	Logins     uint64 // successful logins of this node's own clients
	Denied     uint64 // logins that the server or the proxy refused
	Late       uint64 // commands that arrived after their session had ended; not counted for opaque sessions
	Queries    uint64 // statements sent to the local server; in an opaque session, each read from the client counts as one
	FromClient uint64 // bytes received from clients
	ToClient   uint64 // bytes sent to clients
	Migrated   uint64 // sessions that continued on another server
	// ProtocolErrors counts the sessions that ended because the proxy did not understand the server.
	ProtocolErrors uint64
	// Failed counts the refused and failed logins of this node's own clients. It is indexed like Causes.
	Failed [len(Causes)]uint64
	// NotMigrated counts the sessions that could not migrate, by reason. It is indexed like
	// state.Reasons.
	NotMigrated [len(state.Reasons)]uint64
}

type portCounters struct {
	open, waiting, deferred                       atomic.Int64
	accepted, hops, closed, cut, drained, refused atomic.Uint64
	late, fromClient, toClient, logins, denied    atomic.Uint64
	migrated, queries, protocolErrors             atomic.Uint64
	notMigrated                                   [len(state.Reasons)]atomic.Uint64
	failed                                        [len(Causes)]atomic.Uint64
}

func (c *portCounters) loginFailed(why Cause) { c.failed[slices.Index(Causes[:], why)].Add(1) }

func (c *portCounters) ended(k endKind) {
	switch k {
	case endClosed:
		c.closed.Add(1)
	case endCut:
		c.cut.Add(1)
	case endDrained:
		c.drained.Add(1)
	case endRefused:
		c.refused.Add(1)
	}
}

func (c *portCounters) snapshot() PortStats {
	s := PortStats{
		Migrated: c.migrated.Load(), Queries: c.queries.Load(), ProtocolErrors: c.protocolErrors.Load(),
		Open: c.open.Load(), Waiting: c.waiting.Load(), Deferred: c.deferred.Load(),
		Accepted: c.accepted.Load(), Hops: c.hops.Load(),
		Closed: c.closed.Load(), Cut: c.cut.Load(), Drained: c.drained.Load(), Refused: c.refused.Load(),
		Logins: c.logins.Load(), Denied: c.denied.Load(),
		Late: c.late.Load(), FromClient: c.fromClient.Load(), ToClient: c.toClient.Load(),
	}
	for i := range s.NotMigrated {
		s.NotMigrated[i] = c.notMigrated[i].Load()
	}
	for i := range s.Failed {
		s.Failed[i] = c.failed[i].Load()
	}
	return s
}

// Stats returns a snapshot of the counters.
func (p *Proxy) Stats() Stats {
	reads := ReadStats{Staleness: p.opt.Staleness(), Forwarding: p.ReadsForwardedTo() != "", ForwardFailures: p.forwardFailures.Load()}
	return Stats{
		RW: p.rw.stats.snapshot(), RO: p.ro.stats.snapshot(), Reads: reads, MasterReads: p.placements.tally.Totals(),
		Statements: p.statements.snapshot(), Replays: p.replays.snapshot(),
	}
}
