package proxy

import (
	"slices"

	"github.com/phxsql/phxsql/internal/proxy/lifecycle"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
)

// This file runs the lists of pipeline.go for the way back. The session's mu is held throughout.

// filter gets a part of the server's stream, and returns the bytes for the client. The last argument says that
// the part completes a response.
type filter func(s *session, part []byte, last bool) []byte

// observer follows the ends of commands. It must not block.
type observer struct {
	on    endCauses
	ended func(*session, commandEnd)
}

// packetObserver gets the bytes of a response as the client does, if a stage has requested them; see
// dispatcher.requestPackets. It must not keep or change them. Only rows and column definitions can be
// divided between two calls.
type packetObserver interface{ packets(b []byte) }

// endCauses is a set of the ways in which a command or an attempt to run it can end.
type endCauses uint8

const (
	serverResponded endCauses = 1 << iota
	proxyResponded
	needsNoResponse
	sessionEnded
	// attemptFailed means that the current server will not respond. The command is still open. This cause can
	// be reported repeatedly, and between two commands.
	attemptFailed
	// loginSucceeded is for the first login, which is not a command.
	loginSucceeded

	responded = serverResponded | proxyResponded
	// Exactly one of finalCauses is reported for each command.
	finalCauses = responded | needsNoResponse | sessionEnded
	// After any of attemptCauses, the command holds nothing on its server.
	attemptCauses = responded | attemptFailed
)

// commandEnd is what an observer learns.
type commandEnd struct {
	cause    endCauses
	response protocol.Summary // as far as the client has received one
}

// requestPackets passes the response to the current command to o. Only a stage may call it.
func (d *dispatcher) requestPackets(o packetObserver) {
	d.s.mu.Lock()
	defer d.s.mu.Unlock()
	if !slices.Contains(d.packetObservers, o) { // the command can be dispatched repeatedly
		d.packetObservers = append(d.packetObservers, o)
	}
}

// showPackets is the filter that calls the packet observers.
func (s *session) showPackets(part []byte, _ bool) []byte {
	for _, o := range s.dispatcher.packetObservers {
		o.packets(part)
	}
	return part
}

// showOwnPackets is called for each part of a response that does not come from the session's server. The first
// part decides the outcome.
func (s *session) showOwnPackets(part []byte) {
	if c := &s.dispatcher.current; !c.answering && len(part) > 0 && s.role.tracksState() {
		c.answering = true
		c.response = protocol.Summarize(c.code, s.handshake.Caps, part)
	}
	s.showPackets(part, false)
}

// endCommand is the only place where a command, or an attempt to run it, ends.
func (s *session) endCommand(cause endCauses) {
	d := &s.dispatcher
	e := commandEnd{cause: cause, response: d.current.response}
	if cause == serverResponded {
		e.response = s.conversation.Summary()
	}
	if cause&finalCauses != 0 {
		if d.current.State == lifecycle.Answered {
			return
		}
		d.current.step(lifecycle.Answer)
		d.current.answering, d.current.response = false, protocol.Summary{}
		s.port.waitingCommands.remove(s)
		d.packetObservers = d.packetObservers[:0]
	}
	for _, o := range observers {
		if o.on&cause != 0 {
			o.ended(s, e)
		}
	}
}

// leaveServer is called when the session has closed its server's connection. It can be called repeatedly.
func (s *session) leaveServer() {
	s.endCommand(attemptFailed)
	for _, forget := range serverObservers {
		forget(s)
	}
}
