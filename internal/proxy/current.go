package proxy

import (
	"fmt"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/socket"
	"github.com/phxsql/phxsql/internal/proxy/lifecycle"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
)

// started is the origin of the times in a session. Reading only the monotonic clock is cheaper than time.Now.
var started = time.Now()

// currentCommand is the client's command, from its arrival until its response; see package lifecycle. The session's mu
// guards it.
type currentCommand struct {
	lifecycle.Command
	code      byte
	answering bool          // the proxy has begun its own response
	arrivedAt time.Duration // relative to the variable started
	timeLimit time.Duration // see dispatcher.determineTimeLimit
	response  protocol.Summary
	// interruption is set from the loss of the command's server until the command is sent again or answered.
	interruption *interruption
}

// step applies an event, and returns the action that it requires.
func (c *currentCommand) step(e lifecycle.Event) lifecycle.Action {
	return c.enter(lifecycle.Step(c.Command, e))
}

func (c *currentCommand) enter(next lifecycle.Command, action lifecycle.Action) lifecycle.Action {
	if action == lifecycle.Impossible {
		panic(fmt.Sprintf("proxy: impossible event for a command in state %d", c.State))
	}
	c.Command = next
	return action
}

// age returns the time since the command's arrival.
func (c *currentCommand) age() time.Duration { return time.Since(started) - c.arrivedAt }

// receive makes a packet the current command. If the client has not waited for the previous response, receive waits
// for it, as a server would. It returns false if the session has ended. The caller holds mu.
func (s *session) receive(packet []byte) bool {
	c := &s.dispatcher.current
	more := s.inbound.backlog
	for s.ending == nil && (c.State != lifecycle.Answered || s.handshake.Phase < protocol.PhaseCommand || s.kill.delivering) {
		s.inbound.backlog = true
		socket.HandOff(s.socket)
		s.changed.Wait()
	}
	if s.ending != nil {
		return false
	}
	s.inbound.backlog = more
	c.step(lifecycle.Arrive)
	c.arrivedAt = time.Since(started)
	c.timeLimit = limitUndetermined
	c.code = 0
	if len(packet) > wire.HeaderSize {
		c.code = packet[wire.HeaderSize]
	}
	s.dispatcher.lostServers.Store(0)
	s.kill.commandArrived(packet, c.arrivedAt, s.migration.stage == attached)
	return true
}

// interruption returns the record of the current command's lost attempt, or nil. The caller holds mu, or has acquired
// the dispatcher.
func (s *session) interruption() *interruption { return s.dispatcher.current.interruption }

// hasNewCommand reports whether the client has sent a command that has not reached any server or got a response. The
// caller holds mu.
func (s *session) hasNewCommand() bool {
	return s.inbound.backlog || (s.dispatcher.current.Unsent() && s.interruption() == nil)
}

// needsServer reports whether a command of the client has yet to be sent, for the first time or again. The caller holds mu.
func (s *session) needsServer() bool { return s.hasNewCommand() || s.interruption() != nil }
