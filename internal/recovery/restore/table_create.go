package restore

import (
	"context"
	"database/sql"
	"fmt"

	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// invisibleKey is the column that sql_generate_invisible_primary_key adds.
const invisibleKey = "`my_row_id` BIGINT UNSIGNED NOT NULL AUTO_INCREMENT INVISIBLE PRIMARY KEY"

// createTable creates a staged table. The cluster may have become stricter since the original was
// created, through variables that a client cannot change. The definition is then adapted.
func (s *staging) createTable(ctx context.Context, t *tableCopy) error {
	create := func() error {
		return s.session.Retry(ctx, "create table "+t.final.String(), func(*sql.Conn) error {
			return s.exec(ctx, "USE "+sqltext.Name(t.staged.Schema), "DROP TABLE IF EXISTS "+t.staged.Quoted(), t.create)
		})
	}
	err := create()
	needsKey := false
	for err != nil && t.adapt(err) {
		needsKey = needsKey || wire.HasCode(err, wire.CodeNoPrimaryKey)
		err = create()
	}
	switch {
	case err == nil:
		return s.reportAddedKey(ctx, t)
	case wire.HasCode(err, wire.CodeRowTooLarge, wire.CodeUnsupportedTableOption, wire.CodeInvalidCreateOption):
		return turnOff(err, "innodb_strict_mode")
	case needsKey:
		return turnOff(err, "sql_require_primary_key")
	case wire.HasCode(err, wire.CodeInvisibleKeyColumnExists, wire.CodeInvisibleKeyAutoIncrement, wire.CodeNotSupported) && len(t.source.PrimaryKey()) == 0:
		return turnOff(err, "sql_generate_invisible_primary_key")
	}
	return err
}

func turnOff(err error, variable string) error {
	return hint.Add(err, "run 'phxsql config set mysqld."+variable+" OFF', repeat the restore, and change the setting back")
}

// adapt changes the definition to avoid an error, and reports whether it could.
func (t *tableCopy) adapt(err error) bool {
	switch {
	case wire.HasCode(err, wire.CodeNoPrimaryKey):
		t.create = ddl.ParseShownTable(t.create).WithFirstColumn(invisibleKey)
		return true
	case wire.HasCode(err, wire.CodeNoSuchTablespace):
		return t.omitTablespace()
	}
	return false
}

// omitTablespace removes the TABLESPACE option, and reports whether the definition had it.
func (t *tableCopy) omitTablespace() bool {
	shown := ddl.ParseShownTable(t.create)
	if shown.Tablespace == "" {
		return false
	}
	t.warn("is restored without the option %q, because that tablespace does not exist", "TABLESPACE "+sqltext.Name(shown.Tablespace))
	t.create = shown.WithoutTablespace()
	return true
}

// reportAddedKey warns if adapt or the server has added a primary key.
func (s *staging) reportAddedKey(ctx context.Context, t *tableCopy) error {
	return s.session.Retry(ctx, "examine table "+t.final.String(), func(conn *sql.Conn) error {
		d, err := table.Describe(ctx, conn, t.staged)
		if err == nil && len(d.Columns) > len(t.source.Columns) {
			t.warn("has the additional invisible primary key my_row_id, as the cluster's settings require")
		}
		return err
	})
}

func (t *tableCopy) warn(format string, args ...any) {
	t.warnings = append(t.warnings, fmt.Sprintf("table %q ", t.final)+fmt.Sprintf(format, args...))
}
