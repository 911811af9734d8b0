package proxy

import (
	"cmp"
	"context"
	"errors"
	"regexp"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/socket"
	"github.com/phxsql/phxsql/internal/proxy/lifecycle"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/proxy/state"
	"github.com/phxsql/phxsql/internal/proxy/statement"
)

// A command that waits in the proxy still belongs to its client. The client may give up, reconnect and write a newer value,
// or kill the command from another session. No server can notice that, because no server has the command. Every wait
// therefore goes through dispatcher.hold, and the stage reviewCommand checks once more immediately before the command is sent.

const (
	// holdInterval is how often a held command is checked for events.
	holdInterval = 50 * time.Millisecond
	// minWait is the time in the proxy from which a command counts as having waited, whatever the reason is. Before that,
	// the proxy does not look for a disconnect, which it cannot tell from a client that has only closed its sending side.
	minWait = 20 * time.Millisecond
)

// hold makes the command of a stage wait until the function returns; see holdPacket.
func (d *dispatcher) hold(reason lifecycle.Reason, wait func(context.Context) error) error {
	d.s.mu.Lock()
	d.determineTimeLimit(&d.command)
	d.s.mu.Unlock()
	return d.holdPacket(d.packet, reason, wait)
}

// holdPacket makes the current command, whose first packet is given, wait until the function returns. The function must
// call socket.HandOff before it blocks, and return when its context is canceled.
//
// If an event ends the wait, holdPacket returns a *wire.Error with which the command must be refused, or errDetached.
// Otherwise it returns the function's result.
func (d *dispatcher) holdPacket(packet []byte, reason lifecycle.Reason, wait func(context.Context) error) error {
	s, c := d.s, &d.current
	ctx, cancel := context.WithCancelCause(context.Background())
	defer cancel(nil)
	s.mu.Lock()
	if s.ending != nil {
		s.mu.Unlock()
		return errDetached
	}
	c.enter(lifecycle.Hold(c.Command, reason))
	s.port.waitingCommands.held(s, reason)
	var timer *time.Timer
	timer = time.AfterFunc(c.nextCheck(), func() {
		d.learnTimeLimit(ctx, packet)
		s.mu.Lock()
		defer s.mu.Unlock()
		if ctx.Err() != nil {
			return
		}
		if err := d.checkEvents(packet); err != nil {
			cancel(err)
			return
		}
		timer.Reset(c.nextCheck())
	})
	s.mu.Unlock()

	err := wait(ctx)

	s.mu.Lock()
	defer s.mu.Unlock()
	timer.Stop()
	verdict := context.Cause(ctx)
	if verdict == nil {
		verdict = d.checkEvents(packet)
	}
	cancel(nil)
	c.step(lifecycle.Resume)
	return cmp.Or(verdict, err)
}

// nextCheck returns the time until a held command must be checked for events.
func (c *currentCommand) nextCheck() time.Duration {
	if c.timeLimit > 0 {
		return min(holdInterval, c.timeLimit-c.age())
	}
	return holdInterval
}

// hasWaited reports whether the command has spent a noticeable time in the proxy.
func (c *currentCommand) hasWaited() bool { return c.age() >= minWait }

// checkEvents applies the outside events that have occurred to a command that no server has. It returns errors as
// holdPacket does. The caller holds mu.
func (d *dispatcher) checkEvents(packet []byte) error {
	s, c := d.s, &d.current
	if s.ending != nil {
		return errDetached
	}
	for e := lifecycle.Disconnect; e <= lifecycle.Drain; e++ {
		if !d.hasOccurred(e, packet) {
			continue
		}
		switch c.step(e) {
		case lifecycle.EndSession:
			s.stop(ending{kind: endClosed})
			return errDetached
		case lifecycle.RefuseKilled:
			return &errKilled
		case lifecycle.RefuseTimedOut:
			return &errTimedOut
		case lifecycle.DispatchAgain:
			return errDetached
		default:
		}
	}
	return nil
}

// hasOccurred reports whether an outside event applies to the current command. The caller holds mu.
func (d *dispatcher) hasOccurred(e lifecycle.Event, packet []byte) bool {
	s, c := d.s, &d.current
	switch e {
	case lifecycle.Disconnect: // a client can close its connection directly after a command that has no response
		return protocol.HasResponse(c.code) && c.hasWaited() && hungUp(s.socket)
	case lifecycle.Kill:
		return s.kill.hasKilled(c.arrivedAt) && isInterruptible(packet, s.handshake.Caps)
	case lifecycle.Deadline:
		return c.timeLimit > 0 && c.age() >= c.timeLimit
	case lifecycle.LoseServer:
		return !d.connected()
	case lifecycle.Drain:
		return s.port.rw && s.drainer.active()
	}
	return false
}

// uninterruptible matches the single statements that must not fail and leave the transaction as it is. Clients do not expect that,
// because on one server these statements do not wait for a row lock. For COMMIT, see isCommit.
var uninterruptible = regexp.MustCompile(`(?is)^(\s|/\*[^!].*?\*/)*(commit|rollback|savepoint|release|show\s+warnings)\b[^;]*;?\s*$`)

// isInterruptible reports whether KILL QUERY ends a command that has not been sent. Any other command is sent regardless.
func isInterruptible(packet []byte, caps uint32) bool {
	payload := packet[wire.HeaderSize:]
	if len(payload) == 0 {
		return false
	}
	if payload[0] != wire.ComQuery {
		return payload[0] == wire.ComStmtExecute || payload[0] == protocol.ComPermit
	}
	at, ok := protocol.ArgumentOffset(payload, caps)
	return !ok || len(payload) > maxListingLength || !uninterruptible.Match(payload[at:])
}

func (d *dispatcher) isInterruptible() bool { return isInterruptible(d.packet, d.s.handshake.Caps) }

// isCommit reports whether the command is the COMMIT of a transaction that this node can roll back. KILL QUERY ends it as
// on one server, with a rollback. That needs a server, so the command stays held until its session has one.
func (d *dispatcher) isCommit() bool {
	return d.role.tracksState() && d.command.Analysis.Kind() == statement.Commit && d.payload[0] == wire.ComQuery && d.state.CanRollBack()
}

// reviewCommand is the stage that ends a command whose client has disconnected, that was killed, or whose time limit has passed. If a
// KILL has been announced, the stage waits for its result, because the KILL would miss the command on the server.
func (d *dispatcher) reviewCommand() result {
	s, c := d.s, &d.current
	s.mu.Lock()
	undecided := s.kill.isUndecided(c.arrivedAt) && (d.isInterruptible() || d.isCommit())
	var err error
	if !undecided && d.connected() && (d.countsTime() || s.kill.hasKilled(c.arrivedAt)) {
		d.determineTimeLimit(&d.command)
		err = d.checkEvents(d.packet)
	}
	s.mu.Unlock()
	if undecided {
		err = d.hold(lifecycle.KillResult, func(ctx context.Context) error {
			s.awaitCondition(ctx, func() bool { return !s.kill.isUndecided(c.arrivedAt) })
			return nil
		})
	}
	if err == nil && d.isKilledCommit() {
		err = &state.CommitKilled
	}
	if _, refused := errors.AsType[*wire.Error](err); refused && d.role.tracksState() {
		err = cmp.Or(d.state.CatchUp(d), err) // a later CatchUp would remove the error from the diagnostics area
	}
	return nextOrRefuse(err)
}

func (d *dispatcher) isKilledCommit() bool {
	if !d.isCommit() {
		return false
	}
	d.s.mu.Lock()
	defer d.s.mu.Unlock()
	return d.s.kill.hasKilled(d.current.arrivedAt)
}

// awaitCondition returns when the condition holds, ctx is canceled, or the session has ended. It evaluates the condition
// under mu, which the caller does not hold.
func (s *session) awaitCondition(ctx context.Context, condition func() bool) {
	socket.HandOff(s.socket)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.waitUntil(ctx, condition)
}

// waitUntil is like awaitCondition, but the caller holds mu.
func (s *session) waitUntil(ctx context.Context, condition func() bool) {
	stop := context.AfterFunc(ctx, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.changed.Broadcast()
	})
	defer stop()
	for s.ending == nil && ctx.Err() == nil && !condition() {
		s.changed.Wait()
	}
}
