// Package admission refuses the statements that the master would execute, but that followers could not
// reproduce, or that would change the mysql schema. It examines a command before the server gets it, and may
// run queries in the client's session to do so.
package admission

import "github.com/phxsql/phxsql/internal/proxy/state"

// Check returns a *wire.Error if the command must be refused, or a *Shortened if a later statement of it
// must be. Any other error means that the connection has failed.
func Check(c *state.Command, conn state.Conn, programs state.Programs) error {
	if err := protectSystemSchema(c, conn, programs); err != nil {
		return err
	}
	if err := checkRowSafety(c, conn); err != nil {
		return err
	}
	return refuseUnreplicable(c, conn)
}

// MySQL's error codes.
const (
	codeSyntax       = 1064 // ER_PARSE_ERROR
	codeNotSupported = 1235 // ER_NOT_SUPPORTED_YET
)
