package proxy

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/socket"
	"github.com/phxsql/phxsql/internal/proxy/lifecycle"
	"github.com/phxsql/phxsql/internal/proxy/state"
	"github.com/phxsql/phxsql/internal/proxy/statement"
)

// Reads is the freshness requirement for reads on the read-only port.
type Reads struct {
	Wait bool
	// Lag is the maximum staleness. With 0, each read sees every write that was acknowledged to any
	// client before the read began.
	Lag time.Duration
}

func (r *Reads) fresh() bool { return r.Wait && r.Lag == 0 }

// The keywords that ParseReads accepts in addition to a duration.
const (
	readsAny   = "any"
	readsFresh = "fresh"
	// maxReadsLag is the largest staleness that can be requested.
	maxReadsLag = time.Hour
)

// ParseReads parses "any", "fresh", or a duration such as 500ms.
func ParseReads(text string) (Reads, error) {
	switch strings.ToLower(text) {
	case readsAny:
		return Reads{}, nil
	case readsFresh:
		return Reads{Wait: true}, nil
	}
	d, err := time.ParseDuration(text)
	if err != nil || d < time.Millisecond || d > maxReadsLag {
		return Reads{}, fmt.Errorf("%q is not %q, %q or a duration from 1ms to 1h", text, readsAny, readsFresh)
	}
	return Reads{Wait: true, Lag: d}, nil
}

// SetReads sets the default freshness requirement of the read-only port, for sessions that do not
// set their own.
func (p *Proxy) SetReads(r Reads) { p.reads.Store(&r) }

// readPolicy is the freshness requirement that a session of the read-only port has requested
// through the user variable @phxsql_reads.
type readPolicy struct {
	value string // the value of the user variable; "" selects the node's default
	// The field changed is set if the previous command may have assigned @phxsql_reads. The field
	// direct is set if that command was a SET statement, and ran no stored program with side
	// effects. The proxy can then take a literal value from the statement, without asking the
	// server.
	changed, direct bool
	hasLocked       bool // the session has locked tables; see readPolicy.limitStaleness
	scope           readScope
}

// awaitFreshData is the stage that delays a command of the read-only port until the local server's
// data is fresh enough for it.
func (d *dispatcher) awaitFreshData() result {
	s, p := d.s, &d.s.stages.reads
	if s.port.rw || s.port.proxy.opt.Fresh == nil || s.role == roleReadRelay {
		return next()
	}
	s.stages.unconfirmed.Store(false)
	err := p.await(s, &d.command)
	if err != nil { // the command is not executed, so it assigns nothing
		p.changed = false
	}
	return nextOrRefuse(err)
}

// errLocalLock refuses a named lock, which would not exclude the sessions of other nodes.
var errLocalLock = new(failure(wire.CodePreventedByOption, stateGeneral, "a lock of GET_LOCK() on the read-only port excludes only "+
	"the sessions of this node; take it on the read-write port, or run SET @phxsql_reads = 'any' to accept that"))

// await returns errDetached, or a *wire.Error that must be sent to the client.
func (p *readPolicy) await(s *session, c *state.Command) error {
	if c.Code() == wire.ComChangeUser {
		s.stages.login.await(s)
	}
	p.refresh(s)
	if err := p.scope.unlockBeforeRead(s, c); err != nil {
		return err
	}
	need := p.scope.need(s, c)
	assigns := p.observe(c, s.port.proxy.opt.Programs)
	switch {
	case !readsData(c):
		return nil
	case p.isFresh(s) && c.TakesNamedLock(s.port.proxy.opt.Programs):
		return errLocalLock
	case assigns: // the command may request fresh reads for its own later statements
		return awaitRequested(s, Reads{Wait: true})
	case p.isDefault():
		return p.awaitDefault(s, c, need)
	}
	reads, err := ParseReads(p.value)
	if err != nil {
		return noFreshData(fmt.Errorf("the variable @%s: %w", statement.ReadPolicyVariable, err))
	}
	return awaitRequested(s, reads)
}

// awaitRequested applies a session's own requirement, which has no exceptions.
func awaitRequested(s *session, reads Reads) error {
	proxy := s.port.proxy
	if hasSource := proxy.opt.HasSource; reads.fresh() && hasSource != nil && hasSource() {
		return noFreshData(errors.New("another server acknowledges this cluster's writes; " +
			"read from that server, or send SET @phxsql_reads = 'any' as a command of its own"))
	}
	return awaitReads(s, reads, func(ctx context.Context) error {
		if err := proxy.opt.Fresh(ctx, reads.Lag); err != nil {
			return noFreshData(err)
		}
		return nil
	})
}

// awaitDefault applies the node's requirement.
//
// Readers of the binary log always get fresh data. Such a tool reads tables on one connection, and
// the log on another. With older tables, it would overwrite a new row with an old one.
func (p *readPolicy) awaitDefault(s *session, c *state.Command, need dataNeed) error {
	proxy := s.port.proxy
	reads := *proxy.reads.Load()
	if need != needsNothing && !reads.fresh() && p.scope.readsLog(s) {
		reads = Reads{Wait: true}
	}
	if reads.Lag == 0 {
		if err := p.limitStaleness(s, c); err != nil {
			return err
		}
	}
	if need == needsNothing {
		return nil
	}
	err := awaitReads(s, reads, func(ctx context.Context) error { return s.awaitUnlessStale(ctx, reads.Lag, need) })
	if stale, ok := errors.AsType[*staleError](err); ok {
		return s.refuseStaleRead(noFreshDataText + stale.Error())
	}
	return err
}

// ddlWait is how long a command with needsFreshDataUnlessDDL waits for DDL.
const ddlWait = 100 * time.Millisecond

// staleError is the failure of a wait for fresh data.
type staleError struct{ error }

// awaitUnlessStale waits for the local server, and returns a *staleError if that fails. It gives up
// once the server lags so far that another member would serve the client's next connection.
func (s *session) awaitUnlessStale(ctx context.Context, lag time.Duration, need dataNeed) error {
	proxy, interval := s.port.proxy, minStaleWait
	if need == needsFreshDataUnlessDDL {
		interval = ddlWait
	}
	for {
		step, cancel := context.WithTimeout(ctx, interval)
		err := proxy.opt.Fresh(step, lag)
		cancel()
		if err == nil || (need == needsFreshDataUnlessDDL && ctx.Err() == nil && proxy.opt.HasPendingDDL != nil && proxy.opt.HasPendingDDL()) {
			return nil
		}
		if !errors.Is(err, context.DeadlineExceeded) || ctx.Err() != nil || (proxy.refusesForwardedReads() && s.hasOtherReadServer()) {
			return &staleError{err}
		}
	}
}

// awaitReads holds a command while the function waits for data that meets a requirement.
func awaitReads(s *session, reads Reads, wait func(context.Context) error) error {
	proxy := s.port.proxy
	if !reads.Wait || (reads.Lag > 0 && proxy.opt.Staleness() < reads.Lag) {
		return nil
	}
	err := s.awaitData(proxy.limits.Load().hold, wait)
	if err != nil || !reads.fresh() {
		return err
	}
	s.stages.unconfirmed.Store(true)
	return s.stages.login.check(s)
}

const noFreshDataText = "this node cannot serve fresh data now: "

// noFreshData converts an error into the refusal of a read.
func noFreshData(err error) error {
	return new(failure(wire.CodeQueryTimeout, stateGeneral, noFreshDataText+err.Error()))
}

// awaitData holds the current command while a function waits for the local server, for at most the
// given time. It returns errors as dispatcher.hold does.
func (s *session) awaitData(limit time.Duration, wait func(context.Context) error) error {
	socket.HandOff(s.socket)
	return s.dispatcher.hold(lifecycle.FreshData, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		return wait(ctx)
	})
}

// gtidState is a session's state for settleGTIDs.
type gtidState struct {
	readLocked bool // an earlier command may have acquired the global read lock (FLUSH TABLES WITH READ LOCK)
}

// settleGTIDs is the stage that ensures that a command on the read-only port sees no gaps in gtid_executed. A
// follower that applies transactions in batches adds their GTIDs to gtid_executed later, so
// settleGTIDs waits until they have been added. No GTIDs can be added under a global read lock.
// settleGTIDs therefore also waits before FLUSH TABLES WITH READ LOCK, and again before the first
// command that reads data after the FLUSH.
//
// WAIT_FOR_EXECUTED_GTID_SET() needs no such wait, because it does not reveal the gaps. While that
// function runs, the follower continues to apply batches, but adds the GTIDs of each batch to
// gtid_executed without delay.
func (d *dispatcher) settleGTIDs() result {
	s, c := d.s, &d.command
	opt := &s.port.proxy.opt
	if s.port.rw || opt.AwaitCompleteGTIDSet == nil {
		return next()
	}
	effects := c.Analysis.Effects | c.Indirect(opt.Programs)
	if effects&statement.WaitsForGTIDs != 0 && opt.PublishGTIDsEagerly != nil {
		go d.afterCommand(opt.PublishGTIDsEagerly())
	}
	locks := c.Analysis.Has(statement.FlushWithLock)
	readsUnderLock := s.stages.gtids.readLocked && readsData(c)
	if !locks && !readsUnderLock && effects&statement.ReadsGTIDs == 0 {
		return next()
	}
	err := s.awaitData(s.port.proxy.limits.Load().hold, func(ctx context.Context) error {
		if err := opt.AwaitCompleteGTIDSet(ctx); err != nil {
			return new(failure(wire.CodeQueryTimeout, stateGeneral, "this node cannot report its GTID set now: "+err.Error()))
		}
		return nil
	})
	if err != nil {
		return nextOrRefuse(err)
	}
	s.stages.gtids.readLocked = locks
	return next()
}

// afterCommand calls f when the current command has been answered, or the session has ended.
func (d *dispatcher) afterCommand(f func()) {
	defer f()
	d.s.mu.Lock()
	defer d.s.mu.Unlock()
	for d.s.ending == nil && !d.ready() {
		d.s.changed.Wait()
	}
}

func readsData(c *state.Command) bool {
	code := c.Code()
	return c.Analysis.Effects&statement.ReadsData != 0 || code == wire.ComStmtPrepare || code == wire.ComInitDB || code == wire.ComFieldList
}

// observe notes whether a command might assign @phxsql_reads. It returns true if it finds an
// explicit assignment to that variable, either in the command's text or in a stored program that
// the command can run.
func (p *readPolicy) observe(c *state.Command, programs state.Programs) bool {
	if c.Code() == wire.ComReset {
		p.value, p.hasLocked = "", false
		p.scope.isolation = isolationLevel{}
	}
	indirect := c.Indirect(programs)
	effects := indirect | c.Analysis.Effects
	p.changed = effects&(statement.SetsReadPolicy|statement.RunsDynamicSQL) != 0
	p.direct = indirect == 0 && c.Analysis.Kind() == statement.Set
	return effects&statement.SetsReadPolicy != 0
}

// refresh determines the value of @phxsql_reads after a command may have changed it. If the value
// cannot be read from the server, the session falls back to the strictest value, 'fresh'.
func (p *readPolicy) refresh(s *session) {
	if !p.changed {
		return
	}
	p.changed = false
	value, known := s.dispatcher.state.UserVariable(statement.ReadPolicyVariable)
	if known && p.direct {
		p.value = value
		return
	}
	p.value = readsFresh
	if inspector := s.port.proxy.opt.Inspector; inspector != nil {
		socket.HandOff(s.socket)
		ctx, cancel := s.context(inspectTimeout)
		defer cancel()
		if value, err := inspector.UserVariable(ctx, s.handshake.Greeting.Connection, statement.ReadPolicyVariable); err == nil {
			p.value = value
		}
	}
}

// isFresh reports whether neither the session nor the operator has accepted old data.
func (p *readPolicy) isFresh(s *session) bool {
	if p.isDefault() {
		return s.port.proxy.reads.Load().fresh()
	}
	return strings.EqualFold(p.value, readsFresh)
}

// isDefault reports whether the session has no requirement of its own.
func (p *readPolicy) isDefault() bool {
	return p.value == "" || strings.EqualFold(p.value, "null") || strings.EqualFold(p.value, "default")
}
