package restore

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/catalog"
	"github.com/phxsql/phxsql/internal/mysql/mysqld"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/platform/hint"
)

// tableSource reads tables from a restored server.
type tableSource struct {
	conn  *sql.Conn
	rows  *sql.Conn // streams rows while conn stays usable
	close func()
}

// sourceSession holds the session settings for reading from the restored server. The timeouts are
// long, because a failover of the target cluster pauses the reading.
const sourceSession = table.Settings + `, sql_log_bin = 0, net_write_timeout = 86400, wait_timeout = 31536000, information_schema_stats_expiry = 0,
	sql_generate_invisible_primary_key = OFF, sql_require_primary_key = OFF, show_gipk_in_create_table_and_information_schema = ON,
	innodb_strict_mode = OFF, explicit_defaults_for_timestamp = ON, sql_quote_show_create = ON`

func openSource(ctx context.Context, server *mysqld.Server) (*tableSource, error) {
	if err := server.Binlog.SetReadOnly(ctx, false); err != nil {
		return nil, err
	}
	conn, endConn, err := server.Session(ctx)
	if err != nil {
		return nil, err
	}
	rows, endRows, err := server.Session(ctx)
	if err != nil {
		endConn()
		return nil, err
	}
	s := &tableSource{conn, rows, func() { endConn(); endRows() }}
	if err := errors.Join(table.Exec(ctx, conn, sourceSession), table.Exec(ctx, rows, sourceSession)); err != nil {
		s.close()
		return nil, fmt.Errorf("prepare to read the restored server: %w", err)
	}
	return s, nil
}

func (s *tableSource) describe(ctx context.Context, name table.Name) (*tableCopy, error) {
	status, err := catalog.StatusOf(ctx, s.conn, name)
	switch {
	case err != nil:
		return nil, err
	case !status.Exists():
		return nil, hint.Add(fmt.Errorf("there was no table %v at this point in time", name), "use the name that SHOW TABLES printed, or choose another time")
	case status.Type != catalog.BaseTable:
		return nil, hint.Add(fmt.Errorf("%v is not a table but a %s", name, strings.ToLower(status.Type)), "restore its base tables, or use --database")
	}
	d, err := table.Describe(ctx, s.conn, name)
	return &tableCopy{source: d, status: status}, err
}

// standaloneDefinition returns a CREATE TABLE statement for a copy of a table. The copy may be
// created in the same schema as the original, where constraint names must be unique. The statement
// is therefore derived from CREATE TABLE ... LIKE, which omits foreign keys and renames check
// constraints.
func (s *tableSource) standaloneDefinition(ctx context.Context, t *tableCopy) (string, error) {
	clone := table.Name{Schema: "phxsql_restoring", Name: t.staged.Name}
	statements := []string{
		"CREATE DATABASE IF NOT EXISTS " + clone.Schema, "DROP TABLE IF EXISTS " + clone.Quoted(),
		"CREATE TABLE " + clone.Quoted() + " LIKE " + t.source.Name.Quoted(),
	}
	if t.status.AutoIncrement > 0 {
		statements = append(statements, fmt.Sprintf("ALTER TABLE %s AUTO_INCREMENT = %d", clone.Quoted(), t.status.AutoIncrement))
	}
	if err := table.Exec(ctx, s.conn, statements...); err != nil {
		return "", fmt.Errorf("read the definition of %v: %w", t.source.Name, err)
	}
	return t.source.As(clone).CreateStatement(ctx, s.conn)
}
