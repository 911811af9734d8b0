package restore

import (
	"context"
	"errors"
	"fmt"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/replication/binlogserver"
)

// ErrReaders means that a restore into a running cluster was refused because CDC tools read its log.
// They see the rows only under the temporary names, and then a RENAME TABLE.
var ErrReaders = errors.New("change data capture tools would not receive the rows of the restored tables")

// AcceptMissingRows lets the restore proceed although CDC tools read the cluster's log.
func (s *staging) AcceptMissingRows() { s.acceptsMissingRows = true }

// checkReaders returns ErrReaders if the cluster has CDC tools, and that was not accepted.
func (s *staging) checkReaders(ctx context.Context) error {
	if s.acceptsMissingRows {
		return nil
	}
	tools := 0
	switch err := s.session.Conn.QueryRowContext(ctx, binlogserver.CountToolsStatement).Scan(&tools); {
	case wire.HasCode(err, wire.CodeUnknownVariable): // the server does not know its readers
		return nil
	case err != nil:
		return fmt.Errorf("count the readers of the binary log: %w", err)
	case tools > 0:
		return hint.Add(fmt.Errorf("%w: the cluster has %d that read its binary log, or can resume", ErrReaders, tools),
			"add --accept missing_rows, and afterward take a new snapshot of the restored tables in each tool that needs them")
	}
	return nil
}
