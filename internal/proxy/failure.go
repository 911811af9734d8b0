package proxy

import "github.com/phxsql/phxsql/internal/mysql/wire"

// failure is an error that a client gets.
type failure struct {
	code  uint16
	state string // SQLSTATE, five characters
	text  string
}

// The codes are those that drivers know: state 08xxx is "connection lost" or
// "connection refused" to pools and to Connector/J.
const (
	codeTooMany   = 1040 // ER_CON_COUNT_ERROR
	codeShutdown  = 1053 // ER_SERVER_SHUTDOWN
	codeUnknown   = 1105 // ER_UNKNOWN_ERROR
	codeNoSession = 1094 // ER_NO_SUCH_THREAD
	codeTimeout   = 3024 // ER_QUERY_TIMEOUT
	codeDeadlock  = 1213 // ER_LOCK_DEADLOCK
	codeDenied    = 1045 // ER_ACCESS_DENIED_ERROR
	codeBadHop    = 1043 // ER_HANDSHAKE_ERROR
	codeInsecure  = 3159 // ER_SECURE_TRANSPORT_REQUIRED

	stateRefused = "08004"

	// tooMany is mysqld's own text of ER_CON_COUNT_ERROR.
	tooMany      = "Too many connections"
	stateLost    = "08S01"
	stateDenied  = "28000"
	stateGeneral = "HY000"
	stateAgain   = "40001"
)

// rolledBack is what a client is told whose transaction has ended with its server: frameworks repeat
// the transaction.
var rolledBack = failure{codeDeadlock, stateAgain, "Deadlock found when trying to get lock; try restarting transaction" +
	" (phxsql: the master has changed, and the transaction was rolled back)"}

// appendERR appends an ERR packet with f; see wire.AppendError for sequence number 0.
func appendERR(b []byte, seq byte, f failure) []byte {
	return wire.AppendError(b, seq, wire.Error{Code: f.code, State: f.state, Message: f.text})
}
