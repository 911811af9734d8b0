package restore

import (
	"context"
	"errors"
	"fmt"

	"github.com/phxsql/phxsql/internal/mysql/catalog"
	"github.com/phxsql/phxsql/internal/mysql/mysqld"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/display"
	"github.com/phxsql/phxsql/internal/platform/hint"
)

const (
	// maxUnreadable limits how many tables an error names.
	maxUnreadable = 10
)

var errUnreadable = errors.New("restored tables cannot be read")

// checkReadable returns errUnreadable if the restored server cannot read one of its tables. A
// correct backup checksum and a successful start do not rule this out. For example, a server starts
// even if it lacks the key of an encrypted table.
func checkReadable(ctx context.Context, s *mysqld.Server) error {
	conn, end, err := s.Session(ctx)
	if err != nil {
		return err
	}
	defer end()
	tables, err := catalog.List(ctx, conn, catalog.Scope{Except: catalog.SystemSchemas}, catalog.Table)
	if err != nil {
		return fmt.Errorf("check the restored tables: %w", err)
	}
	var names []string
	var first error
	for _, t := range tables {
		switch _, err := table.Strings(ctx, conn, "SELECT 1 FROM "+t.Qualified().Quoted()+" LIMIT 1"); {
		// A table without its tablespace was unreadable in the old cluster too.
		case err == nil, wire.HasCode(err, wire.CodeTablespaceDiscarded):
		case !wire.IsServerError(err):
			return fmt.Errorf("check the restored table %v: %w", t.Qualified(), err)
		default:
			names = append(names, t.Qualified().String())
			if first == nil {
				first = err
			}
		}
	}
	if first == nil {
		return nil
	}
	return hint.Add(fmt.Errorf("%w: %s: %w", errUnreadable, display.List(names, maxUnreadable), first),
		"for encrypted tables, install the keyring of the member that made the full backup, and repeat the command; "+
			"--accept inexact_data completes the restore although these tables are unreadable")
}
