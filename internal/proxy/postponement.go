package proxy

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/socket"
	"github.com/phxsql/phxsql/internal/proxy/lifecycle"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/proxy/state"
	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/ddl"
)

// A switchover waits for long operations, and would wait forever if new ones kept beginning. The client's node
// therefore postpones them until the next master serves. Such a command has reached no server, so its session
// migrates like an idle one. See longWork for how they are recognized.

const (
	// postponementPoll is how often a postponed command checks whether it can go on.
	postponementPoll = 5 * time.Millisecond
	// maxPostponement limits the wait of a command, however long an operator keeps trying. The command then runs.
	maxPostponement = time.Hour
)

// Postponement selects the commands that wait for a switchover. It always includes DDL that can rebuild a table.
// Members exchange it as JSON.
type Postponement struct {
	// For is when the commands go on at the latest. Zero ends the postponement.
	For time.Duration `json:"for"`
	// Connections are those on the master that run a long operation. Their next transactions wait too, as does similar
	// work on other connections.
	Connections []uint32 `json:"connections"`
	// Events is set if new runs of scheduled events wait too. It concerns only the master, which sends the request.
	Events bool `json:"-"`
}

// postponement is the state of a node while it postpones commands.
type postponement struct {
	master Route
	until  time.Time
	work   *longWork
	limit  time.Duration // for each command
}

// Postpone begins, extends or ends the postponement of long operations on the current master.
func (p *Proxy) Postpone(req Postponement) {
	if req.For <= 0 {
		p.postponement.Store(nil)
		return
	}
	next := &postponement{master: p.rw.routeFor(false).route, until: time.Now().Add(req.For), work: newLongWork(), limit: maxPostponement}
	if last := p.postponement.Load(); last.appliesTo(next.master) || (last != nil && next.master.Kind == RouteNone) {
		next.master, next.work = last.master, last.work
	} else {
		go p.verifyPasswordsEarly()
	}
	p.postponement.Store(next)
	if len(req.Connections) == 0 {
		return
	}
	for _, s := range p.rw.all() {
		s.mu.Lock()
		id := s.handshake.Greeting.Connection
		s.mu.Unlock()
		if slices.Contains(req.Connections, id) {
			next.noteLongWork(s)
		}
	}
}

// IsPostponing reports whether long operations wait for a switchover.
func (p *Proxy) IsPostponing() bool {
	return p.postponement.Load().appliesTo(p.rw.routeFor(false).route)
}

func (p *postponement) appliesTo(server Route) bool {
	return p != nil && p.master.sameTarget(server) && time.Now().Before(p.until)
}

// noteLongWork postpones the next transactions of a session, and work that is similar to its current work.
func (p *postponement) noteLongWork(s *session) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.port.rw && s.role.tracksState() && p.appliesTo(s.target) {
		p.work.add(s)
	}
}

// errPostponed means that the command must be dispatched again after dispatcher.awaitSwitchover.
var errPostponed = errors.New("the command waits for the next master")

// postponeLongOperation is the stage that finds the commands that must wait.
func (d *dispatcher) postponeLongOperation() result {
	s := d.s
	p := s.port.proxy.postponement.Load()
	if p != nil && !time.Now().Before(p.until) { // later commands need not read the clock
		s.port.proxy.postponement.CompareAndSwap(p, nil)
	}
	if !s.port.rw || !p.appliesTo(s.target) || s.interruption() != nil || !d.holdsNothing() {
		return next()
	}
	begun := d.shapeOfNewWork()
	rebuilds := begun != 0 && rebuildsTable(&d.command)
	s.mu.Lock()
	defer s.mu.Unlock()
	if p.work.postpones(s, begun, rebuilds) && d.current.age() < p.limit {
		return end(errPostponed)
	}
	return next()
}

// isPostponed reports whether the client's command waits for a switchover. The caller holds mu.
func (s *session) isPostponed() bool {
	c := &s.dispatcher.current
	return c.State == lifecycle.Held && c.Reason == lifecycle.Switchover
}

// awaitSwitchover holds the current command until the postponement is over, or the session has another master. The
// dispatcher is free meanwhile, so that a drain or a forecast can examine the session.
func (d *dispatcher) awaitSwitchover(packet []byte) {
	s := d.s
	socket.HandOff(s.socket)
	_ = d.holdPacket(packet, lifecycle.Switchover, func(ctx context.Context) error { // the next attempt finds the same events
		for waits := true; waits && await(nil, ctx.Done(), postponementPoll); {
			s.mu.Lock()
			p := s.port.proxy.postponement.Load()
			waits = s.ending == nil && s.migration.stage == attached && p.appliesTo(s.target) && d.current.age() < p.limit
			s.mu.Unlock()
		}
		return nil
	})
}

// holdsNothing reports whether the session can wait. It must not wait with locks that other writers may need, or with a
// temporary table, which it must drop before it can migrate.
func (d *dispatcher) holdsNothing() bool {
	locks, certain := d.state.HoldsTransactionLocks()
	return !locks && certain && !d.state.LocksTables() && !d.state.HasTemporaryTables()
}

// shapeOfNewWork returns 0 for a command that never waits, such as a KILL or a query outside a transaction.
func (d *dispatcher) shapeOfNewWork() shape {
	c := &d.command
	onlyReads := d.selects && !d.state.InTransaction() && d.state.Status()&wire.StatusAutocommit != 0
	if onlyReads || !protocol.HasResponse(c.Code()) || len(c.Analysis.Statements) == 0 || c.Analysis.Has(statement.Kill) {
		return 0
	}
	return d.s.shapeOf(c)
}

func rebuildsTable(c *state.Command) bool {
	return ddl.ParseText(c.Executed(), c.Mode).MayRebuild() ||
		slices.ContainsFunc(c.Analysis.Statements, func(s statement.Statement) bool { return ddl.Parse(s.Tokens).MayRebuild() })
}
