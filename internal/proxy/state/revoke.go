package state

import (
	"bytes"
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
)

// revokeDirectly undoes the rewrite of a REVOKE into a procedure call, if the session's account has
// no partial revokes. Only accounts with partial revokes need the rewrite, and the procedure
// requires more privileges than the original statement.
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
