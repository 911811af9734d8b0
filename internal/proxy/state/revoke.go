package state

import (
	"bytes"
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
)

// revokeDirectly restores the original text of a REVOKE that was rewritten into a procedure call,
// unless the session's account has partial revokes. Only accounts with partial revokes need the
// rewrite, and the procedure requires more privileges than the original statement.
func (c *Command) revokeDirectly(server server) error {
	if !rewrite.RevokesByProcedure(c.notices) || len(c.Analysis.Statements) != 1 {
		return nil
	}
	if err := c.session.flush(server); err != nil {
		return err
	}
	r, err := server.query("SHOW GRANTS")
	if refused(err) {
		return nil
	} else if err != nil {
		return err
	}
	restricted := slices.ContainsFunc(r.Rows, func(row []byte) bool {
		fields := protocol.Fields(row)
		return len(fields) > 0 && bytes.HasPrefix(fields[0], []byte("REVOKE "))
	})
	if !restricted {
		c.session.describe(c, c.original, true)
	}
	return nil
}
