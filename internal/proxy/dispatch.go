package proxy

import (
	"bytes"
	"errors"
	"net"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/socket"
	"github.com/phxsql/phxsql/internal/proxy/header"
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

	// The session's mu guards the following fields.
	busy         bool   // a goroutine has acquired the dispatcher
	waiting      bool   // the client has sent a command that has not yet been forwarded or answered
	intercepting bool   // an Interceptor is responding
	interrupting bool   // the proxy's own KILL QUERY is under way; the next command must wait for its end
	streaming    bool   // the Interceptor's response is an unbounded stream
	peerOpaque   bool   // the session is forwarded by a member with an earlier release, and that member has stopped parsing the session
	last         byte   // the code of the last command; 0 after the login
	sentAt       uint64 // the newest chosen log position when the last command was sent

	server  net.Conn // the session's server when the dispatcher was acquired
	packet  []byte   // the current command, as the client has sent it
	command state.Command
	state   state.Session
	reads   readPolicy
	size    sizeState
	// readLocked is set if the previous command may have acquired the global read lock (FLUSH
	// TABLES WITH READ LOCK); see settleGTIDs.
	readLocked bool
	guard      guardState
	globals    preparedGlobals
	bound      boundStatements
	rules      ruleState
	// locksTables is set while the session may hold write locks from LOCK TABLES; see tableLocks.
	// unlocksTables is set while a command that releases them is in progress.
	locksTables, unlocksTables bool
	applied                    uint64      // on a follower that serves a splitting port, the log position from the last Cluster.CatchUp
	linkWatch                  *time.Timer // on such a follower, the timer that kills the query if its connection has closed
}

// maxIdleBuffer is the capacity in bytes of the largest command buffer that a session keeps between
// commands.
const maxIdleBuffer = 1 << 10

// loggedIn resets the dispatcher after a login. The caller holds mu.
func (d *dispatcher) loggedIn() {
	d.last, d.reads = 0, readPolicy{}
	d.s.split.dropLink()
	d.state.LoggedIn(&d.s.handshake, d.s.port.proxy.opt.Trackers)
	d.resetVariables()
}

// ready reports whether the dispatcher can be acquired. The caller holds mu.
func (d *dispatcher) ready() bool {
	s := d.s
	return !d.busy && !d.interrupting && s.migration.stage == attached && s.handshake.Phase >= protocol.PhaseCommand && s.conversation.Idle()
}

// acquire takes the dispatcher. The caller holds mu.
func (d *dispatcher) acquire() { d.busy, d.server = true, d.s.server }

// release releases the dispatcher. Any error other than errDetached ends the session.
func (d *dispatcher) release(err error) {
	d.s.mu.Lock()
	defer d.s.mu.Unlock()
	if err != nil && !errors.Is(err, errDetached) {
		d.s.migration.fail(err)
	}
	if err != nil {
		d.commandEnded()
	}
	d.busy = false
	d.s.changed.Broadcast()
}

// submit dispatches a command. It first waits until the previous command has been answered and any
// migration has finished. It returns false if the session ends before the command is dispatched.
func (d *dispatcher) submit(packet []byte) bool {
	for s := d.s; ; {
		s.mu.Lock()
		for s.ending == nil && !d.ready() {
			socket.HandOff(s.socket)
			s.changed.Wait()
		}
		if s.ending != nil {
			s.mu.Unlock()
			return false
		}
		d.acquire()
		draining := s.drainer.migrates()
		s.mu.Unlock()
		s.beginCompressedResponse()
		if len(packet) > chunkSize { // a packet this large already has its own buffer, so it need not be copied
			d.packet = packet
		} else {
			d.packet = append(d.packet[:0], packet...)
		}
		err := d.dispatch(draining)
		d.release(err)
		if err == nil {
			return true
		}
	}
}

// dispatch forwards the current command to the server, or answers it in the proxy. If dispatch
// returns errDetached, the command was neither forwarded nor answered.
func (d *dispatcher) dispatch(draining bool) error {
	s := d.s
	c := &d.command
	payload := d.packet[wire.HeaderSize:]
	if s.isLink() {
		return d.serveLink(payload)
	}
	if s.relaysReads() {
		return d.forward(payload, nil)
	}
	if s.hop.Version >= header.Notices || len(payload) == 0 || s.handshake.Phase == protocol.PhaseOpaque {
		return d.relay(payload)
	}
	if err := d.describe(payload); err != nil {
		return err
	}
	if text := d.preparedAsText(c); text != nil {
		d.packet = wire.AppendPacket(nil, d.packet[3], text)
		return d.dispatch(draining)
	}
	if draining && protocol.HasResponse(c.Code()) && !c.NeedsThisServer() {
		if err := s.migration.handOff(); err != nil {
			return err
		}
	}
	err := d.applyRules(c)
	if err == nil {
		if answered, err := d.offload(c); answered || err != nil {
			return err
		}
		err = c.Admit(d, s.port.proxy.opt.Programs)
	}
	if shortened, ok := errors.AsType[*state.Shortened](err); ok {
		d.packet = wire.AppendPacket(nil, d.packet[3], shortened.Payload)
		return d.dispatch(false)
	}
	if err == nil {
		err = d.reads.await(s, c)
	}
	if err == nil {
		err = d.settleGTIDs(c)
	}
	if err == nil {
		err = d.refuseWrites(c)
	}
	if err == nil {
		err = d.announceIndirectKill(c)
	}
	if refusal, ok := errors.AsType[*wire.Error](err); ok && len(payload) < wire.MaxPayload {
		return d.refuse(refusal, d.packet[3]+1)
	}
	if err != nil {
		return err
	}
	if x := d.exchange(payload); x != nil {
		if payload, err = x.run(); payload == nil {
			return err
		}
		d.state.Describe(c, payload)
	}
	var observer protocol.Observer
	if err = d.substitutePrepare(c); err == nil {
		observer, err = d.admitGuarded(payload, c)
	}
	if refusal, ok := errors.AsType[*wire.Error](err); ok {
		return d.refuse(refusal, d.packet[3]+1)
	}
	if err == nil {
		payload, err = c.Send()
	}
	if err != nil {
		return err
	}
	if rows := c.Conditions(); len(rows) > 0 {
		return d.showWarnings(payload, rows)
	}
	if editor := d.rowEditorOf(c); editor.isSet() {
		return d.executeEdited(payload, editor)
	}
	return d.send(payload, c, observer)
}

func (d *dispatcher) describe(payload []byte) error {
	d.state.Describe(&d.command, payload)
	if !d.command.NeedsTracking() {
		return nil
	}
	err := d.state.Track(d)
	d.state.Describe(&d.command, payload)
	return err
}

// relay dispatches a command without tracking session state, such as variables and prepared
// statements. A session that another member forwards to this node needs no tracking here, because
// the forwarding member tracks the state.
func (d *dispatcher) relay(payload []byte) error {
	if bytes.Equal(payload, []byte{protocol.ComInspect}) {
		return d.respond(wire.AppendPacket(nil, 1, d.s.port.proxy.inspections.encoded(d.s)))
	}
	if len(payload) > 1 && payload[0] == protocol.ComPermit && d.s.isForwarded() {
		return d.lendPermits(payload)
	}
	if x := d.exchange(payload); x != nil {
		var err error
		if payload, err = x.run(); payload == nil {
			return err
		}
	}
	observer, err := d.admitGuarded(payload, nil)
	if refusal, ok := errors.AsType[*wire.Error](err); ok {
		return d.respond(wire.AppendError(nil, d.packet[3]+1, *refusal))
	}
	if err != nil {
		return err
	}
	return d.send(payload, nil, observer)
}

// forward sends the current command to the server, with the given payload in place of the client's
// original payload.
func (d *dispatcher) forward(payload []byte, o protocol.Observer) error {
	s := d.s
	packet := d.packet
	code := byte(0)
	if err := d.admitToTransaction(payload); err != nil {
		return err
	}
	d.watchTableLocks(payload)
	if len(payload) > 0 {
		code = payload[0]
		if &payload[0] != &packet[wire.HeaderSize] {
			packet = wire.AppendPacket(nil, packet[3], payload)
		}
	}
	s.mu.Lock()
	if !d.connected() && (s.ending != nil || protocol.HasResponse(code) || len(payload) == wire.MaxPayload) {
		s.mu.Unlock()
		return errDetached // a command without a response is not reported as failed, because the session state has already recorded its effect
	}
	d.noteTransaction()
	switch code {
	case wire.ComChangeUser:
		s.handshake.ChangeUser(payload)
		s.conversation.Suspend()
	case wire.ComClone:
		s.handshake.Phase = protocol.PhaseOpaque
	case wire.ComReset:
		d.resetVariables()
		fallthrough
	default:
		s.conversation.Begin(packet, o, nil)
	}
	d.last, d.sentAt = code, s.port.chosen(s.handshake.Track)
	d.dispatched()
	s.mu.Unlock()
	_, _ = d.server.Write(packet) // a failure is detected by the next read from the server
	return nil
}

// connected reports whether the session is still open and uses the same server connection as when
// the dispatcher was acquired. The caller holds mu.
func (d *dispatcher) connected() bool { return d.s.ending == nil && d.s.server == d.server }

// dispatched records that the current command has been forwarded or answered. The caller holds mu.
func (d *dispatcher) dispatched() {
	if m := &d.s.migration; m.interrupted != nil {
		m.interrupted = nil
	} else {
		d.waiting = false
	}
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
	d.dispatched()
	d.commandEnded()
	b = s.appendMessages(b)
	s.mu.Unlock()
	if len(b) > 0 && s.send(s.client, b) != nil {
		s.finish(ending{kind: endClosed})
	}
	return nil
}

// refuse responds to the current command with an error.
func (d *dispatcher) refuse(e *wire.Error, seq byte) error {
	if err := d.command.Refuse(d, e); err != nil {
		return err
	}
	return d.respond(wire.AppendError(nil, seq, *e))
}

// showWarnings runs SHOW WARNINGS on the server, and adds the given rows to the result for the
// client.
func (d *dispatcher) showWarnings(payload []byte, rows [][]byte) error {
	r, err := d.roundTrip(payload, &d.command)
	if err != nil {
		return err
	}
	if r.Err == nil {
		r.Payloads = slices.Insert(r.Payloads, len(r.Payloads)-1, rows...)
	}
	return d.respond(r.Packets())
}

// Do implements state.Conn.
func (d *dispatcher) Do(payload []byte) (*protocol.Response, error) {
	if substitute, record := d.bindable(payload); substitute != nil {
		return d.roundTrip(substitute, &prepareObserver{record: record})
	}
	d.followNamed(payload)
	return d.roundTrip(d.restorable(payload), nil)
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
	return r, nil
}
