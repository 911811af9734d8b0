package proxy

import (
	"errors"
	"net"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/socket"
	"github.com/phxsql/phxsql/internal/proxy/lifecycle"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/proxy/state"
)

// errDetached means that the session has lost its server, or has ended.
var errDetached = errors.New("the connection to the server is lost")

// dispatcher sends a session's commands to the server, one at a time.
//
// Only the goroutine that has acquired the dispatcher may send commands and use dispatcher.state.
// There is one exception: while a client's command waits for its response, a protocol.Observer
// updates dispatcher.state from that response. During that time, the session's mu guards
// dispatcher.state.
type dispatcher struct {
	s *session

	lostServers atomic.Int32 // the servers that were lost under the current command; see limitAttempts

	// The session's mu guards the following fields.
	busy   bool   // a goroutine has acquired the dispatcher
	last   byte   // the code of the last command; 0 after the login
	sentAt uint64 // the newest chosen log position when the last command was sent
	// sentTime is when the last command was sent, relative to the variable started.
	sentTime        time.Duration
	current         currentCommand
	start           sessionStart
	packetObservers []packetObserver
	diverted        func([]byte) // gets the response to a command of the origin fromProxy

	// These fields hold the session's values from when the dispatcher was acquired.
	server   net.Conn
	role     role
	draining bool // a drain wants the session to migrate before its next command

	origin   commandOrigins
	packet   []byte            // the current command, as the client has sent it
	payload  []byte            // the command for the current stage
	observer protocol.Observer // will receive the response to payload; can be nil
	// These fields are used only if the role tracks the session's state.
	command state.Command
	state   state.Session
	selects bool // the command executes a single SELECT, and nothing else
}

// maxIdleBuffer is the capacity in bytes of the largest command buffer that a session keeps between
// commands.
const maxIdleBuffer = 1 << 10

// loggedIn resets the dispatcher after a login. The caller holds mu.
func (d *dispatcher) loggedIn() {
	d.last = 0
	d.state.LoggedIn(&d.s.handshake, d.s.port.proxy.opt.Trackers)
	d.state.ShareDefaults(&d.s.port.proxy.defaults)
	d.state.FollowLog(d.s.port.proxy.opt.Recovery)
	d.resetStages()
}

// ready reports whether the dispatcher can be acquired. The caller holds mu.
func (d *dispatcher) ready() bool {
	s := d.s
	return !d.busy && !s.kill.delivering && s.migration.stage == attached && s.handshake.Phase >= protocol.PhaseCommand && s.conversation.Idle()
}

// acquire takes the dispatcher. The caller holds mu.
func (d *dispatcher) acquire() {
	d.busy = true
	d.server = d.s.server
	d.role = d.s.role
	d.draining = false
	d.settleStart()
}

// whileAcquired calls a function that uses the state of a detached session. Otherwise the session's command could be
// answered at the same time; see detachedStages.
func (d *dispatcher) whileAcquired(f func()) {
	d.s.mu.Lock()
	d.awaitRelease()
	d.acquire()
	d.s.mu.Unlock()
	defer d.release(nil)
	f()
}

// awaitRelease returns when no goroutine has the dispatcher. The caller holds mu, which is released meanwhile.
func (d *dispatcher) awaitRelease() {
	for d.busy {
		d.s.changed.Wait()
	}
}

// release releases the dispatcher. Any error other than errDetached and errPostponed ends the session.
func (d *dispatcher) release(err error) {
	d.s.mu.Lock()
	defer d.s.mu.Unlock()
	if err != nil && !errors.Is(err, errDetached) && !errors.Is(err, errPostponed) {
		d.s.migration.fail(err)
	}
	if err != nil {
		d.s.endCommand(attemptFailed)
	}
	d.busy = false
	d.s.changed.Broadcast()
}

// send is the last stage. It sends dispatcher.payload to the server, in place of the client's original
// payload.
func (d *dispatcher) send() result {
	s, payload := d.s, d.payload
	packet := d.packet
	code := byte(0)
	if len(payload) > 0 {
		code = payload[0]
		if &payload[0] != &packet[wire.HeaderSize] {
			packet = wire.AppendPacket(nil, packet[3], payload)
		}
	}
	s.mu.Lock()
	if !d.connected() && (s.ending != nil || protocol.HasResponse(code) || len(payload) == wire.MaxPayload) {
		s.mu.Unlock()
		return end(errDetached) // a command without a response is not reported as failed, because the session state has already recorded its effect
	}
	d.noteTransaction()
	switch code {
	case wire.ComChangeUser:
		s.handshake.ChangeUser(payload)
		s.conversation.Suspend()
		d.noteGeneration()
	case wire.ComClone:
		s.handshake.Phase = protocol.PhaseOpaque
	case wire.ComReset:
		d.resetVariables()
		d.noteGeneration()
		fallthrough
	default:
		s.conversation.Begin(packet, d.observer, nil)
	}
	if d.origin == fromProxy {
		s.conversation.MarkOwn()
	} else {
		d.sent(code)
	}
	s.mu.Unlock()
	_, _ = d.server.Write(packet) // a failure is detected by the next read from the server
	return end(nil)
}

// sent records that the server gets the client's command. The caller holds mu.
func (d *dispatcher) sent(code byte) {
	s := d.s
	d.last, d.sentAt = code, s.port.chosen(s.handshake.Track)
	position, _ := s.masterPosition()
	d.state.Sending(max(position, d.sentAt))
	d.sentTime = time.Since(started)
	s.stages.record.sent(s)
	d.current.step(lifecycle.Send)
	d.limitExecution()
	d.dispatched()
	if protocol.IsStream(code) {
		s.resetOnClose()
	}
	if !protocol.HasResponse(code) {
		s.endCommand(needsNoResponse)
	}
}

// connected reports whether the session is still open and uses the same server connection as when
// the dispatcher was acquired. The caller holds mu.
func (d *dispatcher) connected() bool { return d.s.ending == nil && d.s.server == d.server }

// dispatched records that the current command has been forwarded or answered. The caller holds mu.
func (d *dispatcher) dispatched() {
	d.current.interruption = nil
	d.s.port.waitingCommands.remove(d.s)
}

// respond sends the proxy's own response to the current command.
func (d *dispatcher) respond(b []byte) error {
	s := d.s
	socket.HandOff(s.socket)
	s.writing.Lock() // lock s.writing before mu, so that the session's final error packet cannot overtake this response
	defer s.writing.Unlock()
	s.mu.Lock()
	if s.ending != nil {
		s.mu.Unlock()
		return errDetached
	}
	if d.diverted != nil {
		d.diverted(b)
		s.mu.Unlock()
		return nil
	}
	d.dispatched()
	s.showOwnPackets(b)
	s.endCommand(proxyResponded)
	s.changed.Broadcast()
	b = s.appendMessages(b)
	s.mu.Unlock()
	if len(b) > 0 && s.send(s.client, b) != nil {
		s.finish(ending{kind: endClosed})
	}
	return nil
}

// refuseCommand responds to the command that a stage has refused.
func (d *dispatcher) refuseCommand(e *wire.Error) error {
	seq, payload := d.packet[3]+1, d.packet[wire.HeaderSize:]
	switch {
	case !protocol.HasResponse(payload[0]): // the client would take the error for the response to its next command
		return e
	case len(d.packet) == wire.HeaderSize+wire.MaxPayload: // the client is still sending, so the session must end
		return e
	case d.role.tracksState():
		return d.refuse(e, seq)
	case payload[0] == wire.ComStmtExecute: // a failed execution discards the statement's long data
		id, _ := protocol.StatementID(payload)
		if _, err := d.Do(protocol.ResetStatement(id)); err != nil {
			return err
		}
	}
	if d.role == roleForwarded { // the forwarding member takes the error for the server's
		if err := state.Signal(d, d.s.handshake.Caps, e); err != nil {
			return err
		}
	}
	return d.respond(wire.AppendError(nil, seq, *e))
}

// refuse responds to the current command of a tracked session with an error.
func (d *dispatcher) refuse(e *wire.Error, seq byte) error {
	if d.s.continuesBatch() && d.diverted == nil {
		return errBatchUnfinished
	}
	if e == &errKilled || e == &errTimedOut {
		d.s.stages.replay.skipCommand()
	}
	d.s.mu.Lock()
	d.command.Cause = d.s.stages.replay.loss
	d.s.mu.Unlock()
	if d.origin == withoutServer {
		d.command.RefuseWithoutServer(e)
	} else if err := d.command.Refuse(d, e, d.s.port.proxy.opt.Programs); err != nil {
		return err
	}
	return d.respond(wire.AppendError(nil, seq, d.command.Cause.Explain(e)))
}

// Do implements state.Conn.
func (d *dispatcher) Do(payload []byte) (*protocol.Response, error) {
	if !hasText(payload[0]) || d.s.target.Kind != RouteLocal {
		return d.roundTrip(payload, nil)
	}
	// A migration prepares the client's statements again, and the server must get the same substitutes.
	if payload[0] == wire.ComQuery {
		if err := d.showDefaultsToGuard(payload); err != nil {
			return nil, err
		}
		if d.followsNames(d.textOf(payload)) {
			d.followNamed(d.scriptOf(payload))
		}
		return d.roundTrip(payload, nil)
	}
	script := d.scriptOf(payload)
	if substitute, record, _ := d.bindable(script); substitute != nil { // a text that the Binder refuses was never prepared
		return d.roundTrip(substitute, &prepareObserver{record: record})
	}
	if g := d.globalOf(script); g != nil {
		payload = d.substitute(wire.ComStmtPrepare, g)
	}
	return d.roundTrip(payload, nil)
}

// roundTrip runs a command on the server, and returns the response instead of forwarding it to the
// client.
func (d *dispatcher) roundTrip(payload []byte, o protocol.Observer) (*protocol.Response, error) {
	if len(payload) >= wire.MaxPayload {
		return nil, &state.Obstacle{Reason: state.TooLarge, Detail: "its state does not fit into a packet"}
	}
	s := d.s
	r := new(protocol.Response)
	packet := wire.AppendPacket(nil, 0, payload)
	socket.HandOff(s.socket)
	s.mu.Lock()
	defer s.mu.Unlock()
	if d.connected() {
		s.conversation.Begin(packet, o, r)
		s.mu.Unlock()
		_, _ = d.server.Write(packet) // a failure is detected by the next read from the server
		s.mu.Lock()
	}
	for d.connected() && s.conversation.Pending() {
		s.changed.Wait()
	}
	if !d.connected() {
		return nil, errDetached
	}
	if r.Err != nil && r.Err.Message == errLateClaim.Message { // a caller may tolerate the server's errors, but must stop at this one
		return nil, state.ReplayLate
	}
	return r, nil
}

// SetEncrypted sets whether the cluster encrypts all databases; see rewrite.Context.
func (p *Proxy) SetEncrypted(on bool) { p.defaults.Encrypted.Store(on) }
