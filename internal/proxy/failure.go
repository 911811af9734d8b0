package proxy

import (
	"fmt"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// These error codes are MySQL's own, so that drivers recognize them. Connection pools interpret
// SQLSTATE 08xxx as a lost or refused connection.
const (
	codeTooMany   = 1040 // ER_CON_COUNT_ERROR
	codeBadHop    = 1043 // ER_HANDSHAKE_ERROR
	codeShutdown  = 1053 // ER_SERVER_SHUTDOWN
	codeNoSession = 1094 // ER_NO_SUCH_THREAD
	codeUnknown   = 1105 // ER_UNKNOWN_ERROR
	codeTimeout   = 3024 // ER_QUERY_TIMEOUT

	stateRefused = "08004"
	stateLost    = "08S01"
	stateGeneral = "HY000"

	// tooMany is MySQL's message for codeTooMany. Applications search error messages for this text.
	tooMany = "Too many connections"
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
var errCommitted = failure(codeUnknown, stateGeneral, "the statement was carried out, but the master was lost before it responded: do not repeat it")

// maxReason limits the length of the reason that is embedded in an error message, so that the rest
// of the message still fits into an ERR packet.
const maxReason = 300

// outcomeUnknown is the error for a session that ends while a command may be running.
func outcomeUnknown(reason string) wire.Error {
	return failure(codeShutdown, stateLost, fmt.Sprintf(
		"the session was ended: %.*s. If a COMMIT or a write was running, its outcome is not known: check before you repeat it", maxReason, reason))
}

// notExecuted is the error for a session that ends without having executed the current command.
func notExecuted(reason string) wire.Error {
	return failure(codeShutdown, stateLost, fmt.Sprintf(
		"the session lost its server and could not be migrated: %.*s; "+
			"nothing was done by this statement, and no transaction is open: connect again", maxReason, reason))
}

// refusal is the error for a client that cannot be connected.
func refusal(port, reason string, waited time.Duration) wire.Error {
	if strings.HasPrefix(reason, tooMany) {
		return wire.Error{Code: codeTooMany, State: stateRefused, Message: reason}
	}
	text := fmt.Sprintf("the %s port has no server available: %s", port, reason)
	if waited > 0 {
		text += fmt.Sprintf(" (waited %v)", waited)
	}
	return failure(codeTooMany, stateRefused, text)
}
