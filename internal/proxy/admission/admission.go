// Package admission refuses the statements that the master would execute, but that followers could not
// reproduce, or that would change the mysql schema. It examines a command before the server gets it, and may
// run queries in the client's session to do so.
package admission

import (
	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/proxy/state"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// Check returns a *wire.Error if the command must be refused, or a *Replaced. Any other error means that the
// connection has failed. The script has the command's text as the client has sent it.
func Check(c *state.Command, script *sqltext.Script, conn state.Conn, programs state.Programs) error {
	if err := replaceTemporaryLike(c, script, conn); err != nil {
		return err
	}
	prepared, err := resolvePrepares(c, script, conn)
	if err != nil {
		return err
	}
	if err := protectSystemSchema(c, script, conn, programs, prepared); err != nil {
		return err
	}
	if err := refuseMisreadName(c); err != nil {
		return err
	}
	if err := checkRowSafety(c, script, conn); err != nil {
		return err
	}
	if err := refuseUnreplicable(c, script, conn); err != nil {
		return err
	}
	if err := refuseComputed(c, conn, prepared); err != nil {
		return err
	}
	if err := refuseIndirect(c, script, conn, programs); err != nil {
		return err
	}
	return refuseUneditedGrants(c, conn)
}

// scriptOf returns the statements of the command's text. They are normally those of the client's
// script, whose outlines all stages share.
func scriptOf(c *state.Command, sent *sqltext.Script) *sqltext.Script {
	if sent.Text == c.Text {
		return sent
	}
	return rewrite.ScriptOf(c.Text, c.Mode)
}

// Replaced is the error that Check returns if the caller must dispatch Payload in place of the command.
// There are three causes:
//
//   - A statement other than the first is refused. MySQL would execute the statements before it, so Payload
//     holds those, followed by a SIGNAL that raises the refusal.
//   - Payload has a literal in place of the variable of a PREPARE statement; see resolvePrepares.
//   - Payload has a definition in place of the LIKE of a temporary table; see replaceTemporaryLike.
type Replaced struct{ Payload []byte }

func (*Replaced) Error() string { return "another command replaces this one" }
