package proxy

import (
	"context"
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
	reader          readerReads
}

// awaitFreshData is the stage that delays a command of the read-only port as its session has requested.
func (d *dispatcher) awaitFreshData() result {
	return nextOrRefuse(d.s.stages.reads.await(d.s, &d.command))
}

// await waits until the local server's data is fresh enough for command c. For an opaque session,
// c is nil. Any error other than errDetached is a *wire.Error that must be sent
// to the client.
func (p *readPolicy) await(s *session, c *state.Command) error {
	opt := &s.port.proxy.opt
	if s.port.rw || opt.Fresh == nil || s.role == roleReadRelay {
		return nil
	}
	if c == nil { // any command of an opaque session may have assigned @phxsql_reads
		p.changed, p.direct = true, false
	}
	p.refresh(s)
	reads, err := p.current(s.port.proxy)
	if c != nil {
		forReader := p.reader.mustWait(s, c) && p.isDefault()
		assigns := p.observe(c, opt.Programs)
		if !readsData(c) {
			return nil
		}
		if assigns { // this command assigns @phxsql_reads and may thereby request fresh reads, so it must wait for fresh data too
			reads, err = Reads{Wait: true}, nil
		} else if forReader {
			return p.awaitForReader(s, c)
		}
	}
	if c != nil && !reads.Wait && p.isDefault() {
		err := p.limitStaleness(s, c)
		p.changed = p.changed && err == nil
		return err
	}
	if err == nil && reads.Wait && (reads.Lag == 0 || opt.Staleness() >= reads.Lag) {
		err = s.awaitData(c, s.port.proxy.limits.Load().hold, func(ctx context.Context) error {
			return noFreshData(opt.Fresh(ctx, reads.Lag))
		})
	} else {
		err = noFreshData(err)
	}
	if err != nil {
		p.changed = false // the command is not executed, so it cannot assign the variable
	}
	return err
}

// awaitForReader is like await, for a command that needs fresh data because its user reads the binary log.
func (p *readPolicy) awaitForReader(s *session, c *state.Command) error {
	proxy := s.port.proxy
	err := s.awaitData(c, proxy.limits.Load().hold, func(ctx context.Context) error {
		if err := proxy.opt.LogReaders.AwaitFresh(ctx); err != nil {
			return noFreshData(fmt.Errorf("%w; that is the default for accounts that read the binary log, unless they run SET @phxsql_reads = 'any'", err))
		}
		return nil
	})
	if err != nil {
		p.changed = false
		p.reader.refused(s)
		return err
	}
	p.hasLocked = p.hasLocked || locksTables(c)
	return nil
}

// noFreshData converts an error, which can be nil, into the refusal of a read.
func noFreshData(err error) error {
	if err == nil {
		return nil
	}
	return new(failure(wire.CodeQueryTimeout, stateGeneral, "this node cannot serve fresh data now: "+err.Error()))
}

// awaitData holds command c while a function waits for the local server, for at most the given time. It returns errors as
// dispatcher.hold does. For an opaque session, c is nil.
func (s *session) awaitData(c *state.Command, limit time.Duration, wait func(context.Context) error) error {
	socket.HandOff(s.socket)
	if c == nil {
		ctx, cancel := s.context(limit)
		defer cancel()
		return wait(ctx)
	}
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
	err := s.awaitData(c, s.port.proxy.limits.Load().hold, func(ctx context.Context) error {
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
		*p = readPolicy{}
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
	value, known := s.dispatcher.state.UserVariable(statement.ReadPolicyVariable)
	if known && p.direct {
		*p = readPolicy{value: value, hasLocked: p.hasLocked, reader: p.reader}
		return
	}
	*p = readPolicy{value: readsFresh, hasLocked: p.hasLocked, reader: p.reader}
	if inspector := s.port.proxy.opt.Inspector; inspector != nil {
		socket.HandOff(s.socket)
		ctx, cancel := s.context(inspectTimeout)
		defer cancel()
		if value, err := inspector.UserVariable(ctx, s.handshake.Greeting.Connection, statement.ReadPolicyVariable); err == nil {
			p.value = value
		}
	}
}

// isDefault reports whether the session has no requirement of its own.
func (p *readPolicy) isDefault() bool {
	return p.value == "" || strings.EqualFold(p.value, "null") || strings.EqualFold(p.value, "default")
}

func (p *readPolicy) current(proxy *Proxy) (Reads, error) {
	if p.isDefault() {
		return *proxy.reads.Load(), nil
	}
	r, err := ParseReads(p.value)
	if err != nil {
		return r, fmt.Errorf("the variable @%s: %w", statement.ReadPolicyVariable, err)
	}
	return r, nil
}
