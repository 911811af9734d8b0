package applier

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/table"
)

// Routine names a stored procedure or function, or a library of code for them.
type Routine struct {
	Type, Schema, Name string // PROCEDURE, FUNCTION or LIBRARY
}

func (r Routine) String() string { return strings.ToLower(r.Type) + " " + r.Schema + "." + r.Name }

// same reports whether r and o name the same routine. Routine names are case-insensitive.
func (r Routine) same(o Routine) bool {
	return r.Type == o.Type && r.Schema == o.Schema && strings.EqualFold(r.Name, o.Name)
}

// OrphanedGrants returns the dropped routines on which accounts still have grants. Such grants do
// not prove that a DROP was interrupted, because a complete DROP DATABASE also leaves them behind,
// on all members. The list is empty if automatic_sp_privileges is off.
func (r *Repairs) OrphanedGrants(ctx context.Context) ([]Routine, error) {
	ctx, cancel := context.WithTimeout(ctx, sqladmin.QueryTimeout)
	defer cancel()
	libraries := "p.routine_type = 'LIBRARY'" // if the server has no libraries, ignore grants on them
	if known, err := r.hasLibraries(ctx); err != nil {
		return nil, err
	} else if known {
		libraries = `EXISTS (SELECT 1 FROM information_schema.libraries l WHERE p.routine_type = 'LIBRARY'
			AND l.library_schema = p.db AND l.library_name = p.routine_name)`
	}
	list, err := table.Collect(ctx, r.DB(), `SELECT DISTINCT p.routine_type, p.db, p.routine_name COLLATE utf8mb3_bin FROM mysql.procs_priv p
		WHERE @@GLOBAL.automatic_sp_privileges AND NOT `+libraries+` AND NOT EXISTS (
			SELECT 1 FROM information_schema.routines r WHERE r.routine_schema = p.db
			AND r.routine_type = p.routine_type AND r.routine_name = p.routine_name)`,
		nil, func(routine *Routine) []any { return []any{&routine.Type, &routine.Schema, &routine.Name} })
	if err != nil {
		return nil, fmt.Errorf("list grants on routines: %w", err)
	}
	return list, nil
}

// hasLibraries reports whether the server's version supports libraries.
func (r *Repairs) hasLibraries(ctx context.Context) (bool, error) {
	var n int
	err := r.QueryRow(ctx, "look for libraries", `SELECT COUNT(*) FROM information_schema.tables
		WHERE table_schema = 'information_schema' AND table_name = 'LIBRARIES'`, &n)
	return n > 0, err
}

// CompleteDrops finishes a DROP PROCEDURE, DROP FUNCTION or DROP LIBRARY that was interrupted when
// the server exited. For each given routine that no longer exists, it removes the remaining grants.
// Nothing is written to the binary log. The server must be running, without replication or clients.
func (r *Repairs) CompleteDrops(ctx context.Context, dropped []Routine) error {
	r.life.Work.Lock()
	defer r.life.Work.Unlock()
	if r.life.PID() == 0 {
		return sqladmin.ErrNotRunning
	}
	left, err := r.OrphanedGrants(ctx)
	if err != nil {
		return err
	}
	left = slices.DeleteFunc(left, func(r Routine) bool { return !slices.ContainsFunc(dropped, r.same) })
	if len(left) == 0 {
		return nil
	}
	err = r.local.Write(ctx, func(conn *sql.Conn) error {
		for _, routine := range left {
			if err := sqladmin.ExecOn(ctx, conn, "remove grants on a dropped routine", `DELETE FROM mysql.procs_priv
				WHERE db = ? AND routine_type = ? AND routine_name COLLATE utf8mb3_bin = ?`, routine.Schema, routine.Type, routine.Name); err != nil {
				return err
			}
		}
		return sqladmin.ExecOn(ctx, conn, "read grants again", "FLUSH NO_WRITE_TO_BINLOG PRIVILEGES")
	})
	if err != nil {
		return fmt.Errorf("clean up after dropped routines: %w", err)
	}
	r.Logger().Warn("grants on dropped routines removed", "routines", fmt.Sprint(left))
	return nil
}
