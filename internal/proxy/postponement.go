package proxy

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/ddl"
	"github.com/phxsql/phxsql/internal/platform/socket"
	"github.com/phxsql/phxsql/internal/proxy/lifecycle"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/proxy/state"
	"github.com/phxsql/phxsql/internal/proxy/statement"
)

// A switchover waits for long operations, and would wait forever if new ones kept beginning. The client's node
// therefore postpones them until the next master serves. Such a command has reached no server, so its session
// migrates like an idle one.

// postponementPoll is how often a postponed command checks whether it can go on.
const postponementPoll = 5 * time.Millisecond

// Postponement selects the commands that wait for a switchover. It always includes DDL that can rebuild a table.
// Members exchange it as JSON.
type Postponement struct {
	// For is when the commands go on at the latest. Zero ends the postponement.
	For time.Duration `json:"for"`
	// Connections are those on the master that have run a long operation. Their next transactions wait too.
	Connections []uint32 `json:"connections"`
}

// postponement is the state of a node while it postpones commands.
type postponement struct {
	master      Route
	until       time.Time
	connections *sync.Map // a set of connection IDs
}

// Postpone begins, extends or ends the postponement of long operations on the current master.
func (p *Proxy) Postpone(req Postponement) {
	if req.For <= 0 {
		p.postponement.Store(nil)
		return
	}
	next := &postponement{master: p.rw.routeFor(false).route, until: time.Now().Add(req.For), connections: new(sync.Map)}
	if last := p.postponement.Load(); last.appliesTo(next.master) || (last != nil && next.master.Kind == RouteNone) {
		next.master, next.connections = last.master, last.connections
	}
	for _, id := range req.Connections {
		next.connections.Store(id, nil)
	}
	p.postponement.Store(next)
}

func (p *postponement) appliesTo(server Route) bool {
	return p != nil && p.master.sameTarget(server) && time.Now().Before(p.until)
}

// errPostponed means that the command must be dispatched again after dispatcher.awaitSwitchover.
var errPostponed = errors.New("the command waits for the next master")

// postponeLongOperation is the stage that finds the commands that must wait.
func (d *dispatcher) postponeLongOperation() result {
	s := d.s
	if p := s.port.proxy.postponement.Load(); s.port.rw && p.appliesTo(s.target) && s.interruption() == nil && d.isPostponedBy(p) {
		return end(errPostponed)
	}
	return next()
}

// awaitSwitchover holds the current command until the postponement is over, or the session has another master. The
// dispatcher is free meanwhile, so that a drain or a forecast can examine the session.
func (d *dispatcher) awaitSwitchover(packet []byte) {
	s := d.s
	socket.HandOff(s.socket)
	_ = d.holdPacket(packet, lifecycle.Switchover, func(ctx context.Context) error { // the next attempt finds the same events
		for waits := true; waits && await(nil, ctx.Done(), postponementPoll); {
			s.mu.Lock()
			waits = s.ending == nil && s.migration.stage == attached && s.port.proxy.postponement.Load().appliesTo(s.target)
			s.mu.Unlock()
		}
		return nil
	})
}

// isPostponedBy reports whether the command must wait. A session does not wait with locks that other writers may need,
// or with a temporary table, which it must drop before it can migrate.
func (d *dispatcher) isPostponedBy(p *postponement) bool {
	c, id := &d.command, d.s.handshake.Greeting.Connection
	if !protocol.HasResponse(c.Code()) || len(c.Analysis.Statements) == 0 || c.Analysis.Has(statement.Kill) {
		return false
	}
	if rebuildsTable(c) {
		p.connections.Store(id, nil)
	}
	_, listed := p.connections.Load(id)
	locks, certain := d.state.HoldsTransactionLocks()
	return listed && !locks && certain && !d.state.LocksTables() && !d.state.HasTemporaryTables()
}

func rebuildsTable(c *state.Command) bool {
	return ddl.ParseText(c.Executed(), c.Mode).MayRebuild() ||
		slices.ContainsFunc(c.Analysis.Statements, func(s statement.Statement) bool { return ddl.Parse(s.Tokens).MayRebuild() })
}
