package proxy

import (
	"context"
	"fmt"
	"math"
	"sync"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/socket"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// Interceptor responds to selected client commands in place of the server.
type Interceptor interface {
	// Handles reports whether the interceptor handles a command, given the command byte, its
	// argument and its statements. It is called for every command, and must be cheap, also for a long text.
	Handles(command byte, argument []byte, script *sqltext.Script) bool
	// Answer responds to a command. When it is called, all earlier responses are complete, and
	// later commands wait until it returns. An error ends the session.
	Answer(ctx context.Context, x *Exchange) error
}

// Interceptors is a chain of interceptors. A command is answered by the first interceptor whose
// Handles method returns true.
type Interceptors []Interceptor

// Handles implements Interceptor.
func (a Interceptors) Handles(command byte, argument []byte, script *sqltext.Script) bool {
	return a.find(command, argument, script) != nil
}

func (a Interceptors) find(command byte, argument []byte, script *sqltext.Script) Interceptor {
	for _, one := range a {
		if one.Handles(command, argument, script) {
			return one
		}
	}
	return nil
}

// Answer implements Interceptor.
func (a Interceptors) Answer(ctx context.Context, x *Exchange) error {
	return a.find(x.Command, x.Argument, x.Script).Answer(ctx, x)
}

// Exchange holds an intercepted command and its session until the command is answered. Only the
// goroutine that answers the command may call the methods of an Exchange.
type Exchange struct {
	Command  byte
	Argument []byte // the payload after the command byte; for a query, its text
	Script   *sqltext.Script
	s        *session
	head     []byte // the payload before Argument
	forward  []byte // the payload for the server; see Forward

	discarding sync.WaitGroup // the goroutine that reads the client during a stream
}

// interception is a session's state for the Interceptor. The session's mu guards it.
type interception struct {
	responding bool // the Interceptor is responding
	streaming  bool // its response is an unbounded stream
}

// withholdIntercepted is the filter that keeps the server's bytes out of the Interceptor's response.
func (s *session) withholdIntercepted(part []byte, _ bool) []byte {
	if s.stages.interception.responding {
		return nil
	}
	return part
}

// executeAsText is the stage that converts the execution of a prepared KILL or FLUSH PRIVILEGES to a
// COM_QUERY with the statement's text, because the master's Interceptor answers only that form. The client
// gets the same response either way.
func (d *dispatcher) executeAsText() result {
	text, mode := d.command.PreparedText(statement.Kill, statement.Other)
	if text == "" {
		return next()
	}
	script := rewrite.ScriptOf(text, mode)
	if !(Killer{}).Handles(wire.ComQuery, nil, script) && !(Reloader{}).Handles(wire.ComQuery, nil, script) {
		return next()
	}
	return restart(protocol.Query(text, d.s.handshake.Caps))
}

// intercept is the stage that lets the Interceptor answer a command, or replace its text.
func (d *dispatcher) intercept() result {
	s, payload := d.s, d.payload
	if d.selects && payload[0] == wire.ComStmtExecute { // the interceptors have seen its preparation
		return next()
	}
	interceptor := s.port.proxy.opt.Interceptor
	script := d.script()
	if script.Truncated {
		return refuse(new(errTooManyStatements))
	}
	if interceptor == nil || (s.target.Kind != RouteLocal && !d.takesStream()) || len(payload) == wire.MaxPayload {
		return next()
	}
	at, ok := protocol.ArgumentOffset(payload, s.handshake.Caps)
	if !ok || !interceptor.Handles(payload[0], payload[at:], script) {
		return next()
	}
	x := &Exchange{Command: payload[0], Argument: payload[at:], Script: script, s: s, head: payload[:at:at]}
	forward, err := x.run()
	if forward == nil {
		return end(err)
	}
	if d.role.tracksState() {
		d.state.Describe(&d.command, forward)
	}
	return replace(forward)
}

// run calls the Interceptor to respond to the command. If the Interceptor has called Forward, run
// returns the payload that the caller must send to the server.
func (x *Exchange) run() (forward []byte, err error) {
	s, d := x.s, &x.s.dispatcher
	i := &s.stages.interception
	socket.HandOff(s.socket)
	s.mu.Lock()
	if !d.connected() {
		s.mu.Unlock()
		return nil, errDetached
	}
	i.responding = true
	s.stages.stream.sent = protocol.Framing{}
	d.last = x.Command
	s.mu.Unlock()
	ctx, cancel := s.context(math.MaxInt64)
	defer cancel()
	err = s.port.proxy.opt.Interceptor.Answer(ctx, x)
	s.mu.Lock()
	if err != nil || i.streaming {
		s.port.proxy.log.Debug("command handled by the proxy ended the session", "port", s.port.name, "err", err)
		s.stages.stream.complete = err == nil
		s.stop(ending{kind: endClosed, reason: fmt.Sprint(err)})
	}
	i.responding = s.ending != nil // if the session has ended, keep the flag set, so that no error packet is sent after the interceptor's response
	s.mu.Unlock()
	x.discarding.Wait() // the end of the session reads the client too
	if err == nil && x.forward != nil {
		return x.forward, nil
	}
	return nil, d.respond(nil)
}

// allowMigration lets the session migrate if its server is lost before the response begins.
func (x *Exchange) allowMigration() {
	x.s.mu.Lock()
	defer x.s.mu.Unlock()
	x.s.stages.interception.responding = false
}

// Forward makes the server respond to the command instead of the Interceptor, which must then not
// write to the client. After Answer has returned, the proxy sends the command to the server, with
// the given argument (for a query, its SQL text) in place of the original. If the new argument does
// not fit into one packet, the original command is sent instead.
func (x *Exchange) Forward(argument string) {
	if x.forward = append(x.head, argument...); len(x.forward) >= wire.MaxPayload {
		x.forward = append(x.head, x.Argument...)
	}
}

// Capabilities returns the capability flags that the client and the server negotiated.
func (x *Exchange) Capabilities() uint32 { return x.s.handshake.Caps }

// Status returns the server's status flags after its last response.
func (x *Exchange) Status() uint16 {
	x.s.mu.Lock()
	defer x.s.mu.Unlock()
	return x.s.conversation.SessionStatus()
}

// Port returns the TCP port that the client connected to, even if another member forwards the
// session.
func (x *Exchange) Port() uint16 {
	x.s.mu.Lock()
	defer x.s.mu.Unlock()
	if x.s.origin.isForwarded() {
		return x.s.origin.hop.Local.Port()
	}
	return addrPort(x.s.socket.LocalAddr()).Port()
}

// Write sends packets to the client.
func (x *Exchange) Write(b []byte) (int, error) {
	if diverted := x.s.dispatcher.diverted; diverted != nil {
		diverted(b)
		return len(b), nil
	}
	x.s.mu.Lock()
	x.s.stages.interception.responding = true
	n := len(b)
	if x.s.wantsStream() {
		n = x.s.admitStreamed(b)
	}
	x.s.showOwnPackets(b[:n])
	x.s.mu.Unlock()
	if err := x.s.write(b[:n]); err != nil {
		return 0, err
	}
	if n < len(b) {
		return n, errDetached
	}
	return n, nil
}

// ReadWrite reports whether the client's queries go to the master.
func (x *Exchange) ReadWrite() bool { return x.s.port.rw }

// Query runs a statement in the session and returns its rows, with nil for NULL. A server error is
// returned as a *wire.Error.
func (x *Exchange) Query(sql string) (columns []string, rows [][][]byte, err error) {
	r, err := x.execute(sql)
	if err != nil {
		return nil, nil, err
	}
	for _, c := range r.Columns {
		columns = append(columns, c.Name)
	}
	return columns, rowFields(r), nil
}

// Amend runs a statement in the session, passes the rows of its one column through the function edit,
// and sends the edited result to the client. If any row changes, the statement gets a warning
// with the given text.
func (x *Exchange) Amend(sql string, edit func([]string) []string, warning string) error {
	r, err := x.execute(sql)
	if err != nil {
		return err
	}
	if editRows(r, 0, edit) {
		end := len(r.Payloads) - 1
		r.Payloads[end] = protocol.WithWarnings(r.Payloads[end], 1)
		// Raise the warning in the server with SIGNAL, so that the client's SHOW WARNINGS finds it.
		// This proxy cannot store the warning itself, because it keeps no such state for a session
		// that another member forwards. The following SHOW WARNINGS resets ROW_COUNT() to the value
		// that it normally has after a query.
		for _, q := range []string{"SIGNAL SQLSTATE '01000' SET MESSAGE_TEXT = " + sqltext.Text(warning), "SHOW WARNINGS LIMIT 0"} {
			if _, err := x.execute(q); err != nil {
				return err
			}
		}
	}
	_, err = x.Write(r.Packets())
	return err
}

// execute runs a statement in the session. A server error is returned as a *wire.Error.
func (x *Exchange) execute(sql string) (*protocol.Response, error) {
	d := &x.s.dispatcher
	return d.queryAs(&d.command, sql)
}
