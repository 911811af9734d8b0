package sqladmin

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/table"
)

// A table is plain if one of its files is, or if its options would make the next rebuild create a plain file. The two
// can differ, because EXCHANGE PARTITION swaps files but not options.

// ImportSchema holds the progress of an import, or of a standby cluster's copy. Its tables have only names and
// checksums, so they need no encryption. A standby cluster could not convert them, because it accepts no writes.
const ImportSchema = "phxsql_import"

// These conditions on information_schema.tables open no table.
const (
	isUserTable = `table_type = 'BASE TABLE' AND table_schema NOT IN ('mysql', 'performance_schema')
		AND (table_schema, table_name) NOT IN (('sys', 'sys_config'), ('` + ImportSchema + `', 'objects'), ('` + ImportSchema + `', 'state'))`
	hasEncryptionOption = `UPPER(create_options) LIKE '%ENCRYPTION=''Y''%'`
	isDeclaredPlain     = isUserTable + " AND NOT " + hasEncryptionOption
	isNamed             = "table_schema = ? AND table_name = ?"
)

// HoldsNoUserData reports whether a file-per-table tablespace, named SCHEMA/TABLE, belongs to a table that MySQL or the
// cluster maintains, and that never has a user's values.
func HoldsNoUserData(tablespace string) bool {
	return slices.Contains([]string{"sys/sys_config", ImportSchema + "/objects", ImportSchema + "/state"}, tablespace) ||
		strings.HasPrefix(tablespace, "mysql/phxsql_")
}

// PlainObjects lists what is not encrypted.
type PlainObjects struct {
	Tables     int
	Schemas    []string // those whose new tables would be plain
	Dictionary bool     // the tablespace mysql, with accounts, definitions and histograms
}

// Plain returns what is not encrypted. Only ctx limits its duration.
func (t Tablespaces) Plain(ctx context.Context) (PlainObjects, error) {
	p, err := t.plainObjects(ctx)
	if err != nil {
		return p, fmt.Errorf("find plain tables: %w", err)
	}
	return p, nil
}

func (t Tablespaces) plainObjects(ctx context.Context) (p PlainObjects, err error) {
	spaces, err := t.plainTablespaces(ctx)
	if err != nil {
		return p, err
	}
	p.Dictionary = slices.Contains(spaces, "mysql")
	misdeclared, err := t.declaredEncrypted(ctx, spaces)
	if err != nil {
		return p, err
	}
	if err := t.db.QueryRowContext(ctx, "SELECT COUNT(*) FROM information_schema.tables WHERE "+isDeclaredPlain).Scan(&p.Tables); err != nil {
		return p, err
	}
	p.Tables += len(misdeclared)
	p.Schemas, err = table.Values[string](ctx, t.db, `SELECT schema_name FROM information_schema.schemata WHERE default_encryption = 'NO'
		AND schema_name NOT IN ('mysql', 'sys', 'information_schema', 'performance_schema', '`+ImportSchema+`') ORDER BY 1`)
	return p, err
}

// plainTablespaces returns the names of the tablespaces for tables that lack the encryption flag.
func (t Tablespaces) plainTablespaces(ctx context.Context) ([]string, error) {
	names, err := table.Values[string](ctx, t.db,
		"SELECT name FROM information_schema.innodb_tablespaces WHERE space_type IN ('Single', 'General') AND NOT encryption <=> 'Y'")
	return slices.DeleteFunc(names, HoldsNoUserData), err
}

// declaredEncrypted returns the tables that own one of the tablespaces, and whose options say that they are encrypted.
func (t Tablespaces) declaredEncrypted(ctx context.Context, tablespaces []string) (names []table.Name, err error) {
	if len(tablespaces) == 0 {
		return nil, nil
	}
	owners := possibleOwners(tablespaces)
	query := "SELECT table_schema, table_name FROM information_schema.tables WHERE " + isUserTable + " AND " + hasEncryptionOption
	err = table.Each(ctx, t.db, query, nil, func(rows *sql.Rows) error {
		var name table.Name
		err := rows.Scan(&name.Schema, &name.Name)
		if owners[name.Schema+"/"+name.Name] {
			names = append(names, name)
		}
		return err
	})
	return names, err
}

// possibleOwners returns the tables, as SCHEMA/TABLE, to which tablespaces can belong. The name of a partition's tablespace
// continues with "#p#", which can also occur in the name of a table.
func possibleOwners(tablespaces []string) map[string]bool {
	owners := map[string]bool{}
	for _, name := range tablespaces {
		for end := len(name); end >= 0; end = strings.LastIndex(name[:end], "#p#") {
			owners[name[:end]] = true
		}
	}
	return owners
}

// misdeclared returns the tables that have a plain file, although their options say that they are encrypted.
func (t Tablespaces) misdeclared(ctx context.Context) ([]table.Name, error) {
	spaces, err := t.plainTablespaces(ctx)
	if err != nil {
		return nil, err
	}
	return t.declaredEncrypted(ctx, spaces)
}

// IsPlain reports whether a table exists and needs a conversion.
func (t Tablespaces) IsPlain(ctx context.Context, name table.Name) (plain bool, err error) {
	query := "SELECT EXISTS (SELECT 1 FROM information_schema.tables WHERE " + isNamed + " AND " + isDeclaredPlain + ")"
	if err := t.db.QueryRowContext(ctx, query, name.Schema, name.Name).Scan(&plain); err != nil || plain {
		return plain, err
	}
	misdeclared, err := t.misdeclared(ctx)
	return slices.Contains(misdeclared, name), err
}

// PlainTable is a table that is not encrypted, with an estimate of its size.
type PlainTable struct {
	table.Name
	Bytes int64
}

// PlainTables returns some of the plain tables.
func (t Tablespaces) PlainTables(ctx context.Context, limit int) ([]PlainTable, error) {
	list, err := t.plainTables(ctx, limit)
	if err != nil {
		return nil, fmt.Errorf("list plain tables: %w", err)
	}
	return list, nil
}

func (t Tablespaces) plainTables(ctx context.Context, limit int) ([]PlainTable, error) {
	list, err := t.withSizes(ctx, isDeclaredPlain+" LIMIT ?", limit)
	if err != nil || len(list) == limit {
		return list, err
	}
	misdeclared, err := t.misdeclared(ctx)
	for _, name := range misdeclared[:min(len(misdeclared), limit-len(list))] {
		found, err := t.withSizes(ctx, isNamed, name.Schema, name.Name)
		if err != nil {
			return nil, err
		}
		list = append(list, found...)
	}
	return list, err
}

func (t Tablespaces) withSizes(ctx context.Context, condition string, args ...any) ([]PlainTable, error) {
	return table.Collect(ctx, t.db, `SELECT /*+ SET_VAR(information_schema_stats_expiry = 0) */ table_schema, table_name,
		COALESCE(data_length + index_length, 0) FROM information_schema.tables WHERE `+condition,
		args, func(p *PlainTable) []any { return []any{&p.Schema, &p.Name.Name, &p.Bytes} })
}
