package mysqld

import (
	"context"
	"database/sql"
	"path/filepath"

	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/platform/migrations"
)

// migrationsName is the record of serverMigrations, in the data directory. MySQL's clone omits it, so
// the migrations run again on a clone and on a restored backup, which may come from an earlier release.
const migrationsName = "phxsql_migrations.json"

// serverMigrations change what is local to a server. They run while it is read-only and does not
// replicate, and must write nothing to the binary log.
var serverMigrations = migrations.List[*Server]{
	{Name: "remove the stored replication credentials", Apply: removeStoredCredentials},
	{Name: "drop the procedures for GRANT and REVOKE", Apply: dropGrantProcedures},
}

// migrate runs the pending migrations of a newly started server. The caller holds s.work.
func (s *Server) migrate(ctx context.Context) error {
	record := migrations.File(filepath.Join(s.cfg.path(dataName), migrationsName))
	return serverMigrations.Run(ctx, s, migrations.Options{Record: record, AtLeast: s.cfg.AtLeast, Logger: s.cfg.Logger})
}

// removeStoredCredentials removes the login that builds before 1.0 kept in mysql.slave_master_info.
func removeStoredCredentials(ctx context.Context, s *Server) error {
	var stored bool
	const find = "SELECT COUNT(*) > 0 FROM mysql.slave_master_info WHERE User_name <> '' OR User_password <> ''"
	if err := s.QueryRow(ctx, "read the replication channels", find, &stored); err != nil || !stored {
		return err
	}
	if err := s.Exec(ctx, "reset the replication channels", "RESET REPLICA ALL"); err != nil {
		return err
	}
	return s.SyncRedoLog(ctx)
}

// dropGrantProcedures drops the procedures with which builds before 1.0 executed GRANT and REVOKE.
func dropGrantProcedures(ctx context.Context, s *Server) error {
	drops, err := table.Values[string](ctx, s.DB(), `SELECT CONCAT('DROP PROCEDURE mysql.', routine_name) FROM information_schema.routines
		WHERE routine_schema = 'mysql' AND routine_type = 'PROCEDURE'
		AND routine_name IN ('phxsql_grant', 'phxsql_keep_grants', 'phxsql_record_patterns', 'phxsql_revoke_all', 'phxsql_revoke_dynamic')`)
	if err != nil || len(drops) == 0 {
		return err
	}
	return s.WriteLocally(ctx, func(conn *sql.Conn) error { return table.Exec(ctx, conn, drops...) })
}
