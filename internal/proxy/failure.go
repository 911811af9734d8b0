package proxy

import (
	"fmt"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// Connection pools interpret SQLSTATE 08xxx as a lost or refused connection.
const (
	stateRefused = "08004"
	stateLost    = "08S01"
	stateGeneral = "HY000"
)

// A member that forwards a login learns why it was refused only from the ERR packet, and several causes
// share an error code. These texts are therefore part of the protocol between members, and must not change.
const (
	tooMany       = "Too many connections" // MySQL's own message, which applications also search for
	scarceFiles   = "file descriptors"
	noServer      = "has no server available"
	loginTimedOut = "the login timed out"
)

func failure(code uint16, state, text string) wire.Error {
	return wire.Error{Code: code, State: state, Message: "phxsql: " + text}
}

// inPlaceOfGreeting adapts an error to a packet without an SQLSTATE. Some versions of PyMySQL skip its six
// bytes anyway, which would remove the word "phxsql".
func inPlaceOfGreeting(e wire.Error) wire.Error {
	if strings.HasPrefix(e.Message, "phxsql: ") {
		e.Message = "Error from " + e.Message
	}
	return e
}

// errCommitted is the error for a committed statement whose response cannot be rebuilt.
var errCommitted = failure(wire.CodeUnknown, stateGeneral, "the statement was carried out, but "+wire.ResponseLost+": do not repeat it")

// maxReason limits the length of the reason that is embedded in an error message, so that the rest
// of the message still fits into an ERR packet.
const maxReason = 300

// outcomeUnknown is the error for a session that ends while a command may be running.
func outcomeUnknown(reason string) wire.Error {
	return failure(wire.CodeShutdown, stateLost, fmt.Sprintf(
		"the session was ended: %.*s. If a COMMIT or a write was running, its outcome is not known: check before you repeat it", maxReason, reason))
}

// notExecuted is the error for a session that ends without having executed the current command.
func notExecuted(reason string) wire.Error {
	return failure(wire.CodeShutdown, stateLost, fmt.Sprintf(
		"the session lost its server and could not be migrated: %.*s; "+
			"nothing was done by this statement, and no transaction is open: connect again", maxReason, reason))
}

// valueLost is the error for a session that ends because a command reads a lost value. Drivers read such values on their
// own after a write, and report the error as that of the write, so it must not say that nothing was done.
func valueLost(reason string) wire.Error {
	return failure(wire.CodeShutdown, stateLost, fmt.Sprintf(
		"the session was ended: %.*s; this statement has not run, earlier commits are not affected, "+
			"and no transaction is open: connect again", maxReason, reason))
}

// refusal is the error for a client that cannot be connected.
func refusal(port, reason string, waited time.Duration) wire.Error {
	text := fmt.Sprintf("the %s port %s: %s", port, noServer, reason)
	if waited > 0 {
		text += fmt.Sprintf(" (waited %v)", waited)
	}
	return failure(wire.CodeTooManyConnections, stateRefused, text)
}

// tooManyConnections is the error for a client that exceeds a limit.
func tooManyConnections(limit string) wire.Error {
	return wire.Error{Code: wire.CodeTooManyConnections, State: stateRefused, Message: tooMany + " (phxsql: " + limit + ")"}
}
