// Package lifecycle is the state machine of a client's command, from its arrival in the proxy until its response.
//
// It has no I/O, clock or lock. Package proxy reports the events and carries out the actions. Two invariants follow from
// the table in Step:
//
//   - A command that no server has is not sent once its client has disconnected, it was killed, or its time limit has passed.
//   - A command that a server may have executed is neither refused nor sent again until the log has shown its outcome.
//
// The tables in docs/internals/proxy-commands.md are generated from Step.
package lifecycle

// State says who has a command.
type State uint8

// The states. The zero value is that of a session without a command.
const (
	Answered State = iota // the client has its response, or needs none
	Received              // the command is passing the proxy's stages
	Held                  // it waits in the proxy for a Reason
	Sent                  // a server has it
	Lost                  // that server is gone, and may have committed the command
	Resolved              // the log shows that it has committed nothing, and its session is being restored
)

// Reason says what a held command waits for.
type Reason uint8

// The reasons. The zero value is that of a command that is not held.
const (
	NoReason          Reason = iota
	Server                   // a connection to a server that is free for the command, as after a change of master
	EarlierCommands          // the commands of other sessions that have waited for the same master
	RecoveryPhase            // the end of the phase in which a new master admits only claims
	Switchover               // the end of a switchover that this long operation would delay
	Permit                   // the permit of a rule
	PermitDuringDrain        // the same, in a session that a drain could not move
	Follower                 // the result of a follower, for the splitting port
	FreshData                // the local server, which must catch up
	KillResult               // the result of a KILL that has been announced for its session
)

// Event is something that has happened to a command.
type Event uint8

// These events are the steps of a command's normal course.
const (
	Arrive  Event = iota // the previous command has been answered, and the client has sent this one
	Resume               // the wait has ended, or the session has been restored on a new server
	Send                 // the command is written to a server
	Answer               // the response is complete, or the session has ended
	Resolve              // the log shows that the lost command has committed nothing
)

// These events come from outside, at any time.
const (
	Disconnect Event = Resolve + 1 + iota // the client has closed its connection
	Kill                                  // KILL has been executed for the command's session
	Deadline                              // max_execution_time has passed since the command's arrival
	LoseServer                            // the session has left its server
	Drain                                 // a drain wants the session to leave its server
)

// Action is what the proxy must do after an event.
type Action uint8

// The actions.
const (
	Continue       Action = iota // nothing
	EndSession                   // close the session without sending the command
	RefuseKilled                 // respond with error 1317
	RefuseTimedOut               // respond with error 3024
	DispatchAgain                // end the attempt, and begin another one when the session has a server
	Interrupt                    // kill the statement on its server, and respond with error 3024
	Impossible                   // the event cannot occur in this state
)

// Command is the state of one command.
type Command struct {
	State  State
	Reason Reason
}

// Unsent reports whether the command is in the proxy, and is on its way to a server.
func (c Command) Unsent() bool { return c.State == Received || c.State == Held }

// Hold begins a wait. It returns Impossible unless the command is in the state Received.
func Hold(c Command, r Reason) (Command, Action) {
	if c.State != Received {
		return c, Impossible
	}
	return Command{Held, r}, Continue
}

// Step returns the state after an event, and the action that it requires. An action that ends a wait or a command does
// not change the state: the proxy reports Resume or Answer when it has carried the action out.
func Step(c Command, e Event) (Command, Action) {
	if e >= Disconnect {
		return stepOutside(c, e)
	}
	switch {
	case e == Arrive && c.State == Answered, e == Resume && (c.State == Held || c.State == Resolved):
		return Command{State: Received}, Continue
	case e == Send && c.State == Received:
		return Command{State: Sent}, Continue
	case e == Resolve && c.State == Lost:
		return Command{State: Resolved}, Continue
	case e == Answer, e == Resume && c.State == Answered: // the session can end during a wait
		return Command{}, Continue
	}
	return c, Impossible
}

func stepOutside(c Command, e Event) (Command, Action) {
	switch {
	case c.Unsent():
		return c, actionWhileUnsent(c, e)
	case c.State == Sent && e == LoseServer:
		c.State = Lost
	case c.State == Sent && e == Deadline: // the server counts only the time since it has received the statement
		return c, Interrupt
	case (c.State == Lost || c.State == Resolved) && e == Disconnect:
		return c, EndSession
	}
	// A server notices a disconnect and a KILL itself. A lost command must not be refused before its session is restored,
	// because the replay of its transaction depends on it. The proxy reports those events again after Resume.
	return c, Continue
}

func actionWhileUnsent(c Command, e Event) Action {
	switch {
	case e == Disconnect:
		return EndSession
	case e == Kill:
		return RefuseKilled
	case e == Deadline:
		return RefuseTimedOut
	case e == LoseServer && c.Reason != Server:
		return DispatchAgain
	case e == Drain && c.Reason == Permit: // the queue of a rule must not delay a switchover
		return DispatchAgain
	}
	return Continue
}
