package sqladmin

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	"github.com/phxsql/phxsql/internal/mysql/table"
)

// CopySize estimates the disk space for a copy of a table. It also reads the sizes of the files, because InnoDB's
// statistics can be outdated.
func (t Tablespaces) CopySize(ctx context.Context, name table.Name) (int64, error) {
	var used, unused int64
	err := t.db.QueryRowContext(ctx, `SELECT /*+ SET_VAR(information_schema_stats_expiry = 0) */ COALESCE(MAX(data_length + index_length), 0),
		COALESCE(MAX(data_free), 0) FROM information_schema.tables WHERE `+isNamed, name.Schema, name.Name).Scan(&used, &unused)
	if err != nil {
		return 0, fmt.Errorf("read the size of %v: %w", name, err)
	}
	files, err := t.fileSizes(ctx, name)
	if err != nil {
		return 0, fmt.Errorf("read the size of %v: %w", name, err)
	}
	return max(used, files-unused), nil
}

// fileSizes returns the size of a table's own tablespace, or of those of its partitions.
func (t Tablespaces) fileSizes(ctx context.Context, name table.Name) (size int64, err error) {
	const query = "SELECT path FROM information_schema.innodb_tablespaces_brief WHERE "
	tablespace := name.Schema + "/" + name.Name
	paths, err := table.Values[string](ctx, t.db, query+"name = ?", tablespace)
	if err == nil && len(paths) == 0 {
		paths, err = table.Values[string](ctx, t.db, query+"LOCATE(?, name) = 1", tablespace+"#p#")
	}
	for _, path := range paths {
		if !filepath.IsAbs(path) {
			path = filepath.Join(t.cfg.DataDir, path)
		}
		if info, err := os.Stat(path); err == nil { // a client may have dropped the table
			size += info.Size()
		}
	}
	return size, err
}

// WithComputedValues returns the tables that have a stored generated column, or an index on a computed value.
func (t Tablespaces) WithComputedValues(ctx context.Context) (map[table.Name]bool, error) {
	return t.tableSet(ctx, `SELECT table_schema, table_name FROM information_schema.columns WHERE extra LIKE '%STORED GENERATED%'
		UNION SELECT table_schema, table_name FROM information_schema.statistics WHERE expression IS NOT NULL
		UNION SELECT table_schema, table_name FROM information_schema.statistics JOIN information_schema.columns c
			USING (table_schema, table_name, column_name) WHERE c.generation_expression <> ''`)
}

// InSharedTablespaces returns the tables in the system tablespace or in a general one, which EncryptTable does not move.
func (t Tablespaces) InSharedTablespaces(ctx context.Context) (map[table.Name]bool, error) {
	return t.tableSet(ctx, `SELECT SUBSTRING_INDEX(name, '/', 1), SUBSTRING(name, LOCATE('/', name) + 1) FROM information_schema.innodb_tables
		WHERE space_type <> 'Single'`)
}

// InReadOnlySchemas returns the tables that ALTER DATABASE ... READ ONLY protects from a copy.
func (t Tablespaces) InReadOnlySchemas(ctx context.Context) (map[table.Name]bool, error) {
	return t.tableSet(ctx, `SELECT table_schema, table_name FROM information_schema.schemata_extensions
		JOIN information_schema.tables ON table_schema = schema_name WHERE options LIKE '%READ ONLY=1%'`)
}

func (t Tablespaces) tableSet(ctx context.Context, query string) (map[table.Name]bool, error) {
	names, err := table.Collect(ctx, t.db, query, nil, func(n *table.Name) []any { return []any{&n.Schema, &n.Name} })
	if err != nil {
		return nil, fmt.Errorf("read definitions: %w", err)
	}
	set := map[table.Name]bool{}
	for _, name := range names {
		set[name] = true
	}
	return set, nil
}
