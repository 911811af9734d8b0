package binlogserver

import (
	"context"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// SupersedeStatement tells a cluster in read-only mode that its standby cluster is taking over. The
// cluster then refuses to leave read-only mode unless it is forced. The statement requires the
// REPLICATION SLAVE privilege, and fails on a cluster that accepts writes.
const SupersedeStatement = "DO @@GLOBAL.phxsql_supersede"

// supersede executes SupersedeStatement.
func (s *Server) supersede(ctx context.Context, x Session) error {
	if err := mayRead(x); err != nil {
		return err
	}
	if err := s.o.Supersede(ctx); err != nil {
		return refusal(wire.CodeUnknown, stateGeneral, "phxsql: %v", err)
	}
	return writeOK(x)
}
