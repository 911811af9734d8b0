package sqladmin

import (
	"context"
	"database/sql"
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/table"
)

// SearchableParts returns the SHOW INDEX rows of the indexes that the applier may use to find a
// row, in the order in which the applier considers them.
func SearchableParts(ctx context.Context, db *sql.DB, name table.Name) ([]map[string]string, error) {
	parts, err := table.Records[map[string]string](ctx, db, "SHOW INDEX FROM "+name.Quoted())
	skipped := map[string]bool{}
	for _, p := range parts {
		if p["visible"] != "YES" || p["expression"] != "" || p["index_type"] == "FULLTEXT" {
			skipped[p["key_name"]] = true
		}
	}
	return slices.DeleteFunc(parts, func(p map[string]string) bool { return skipped[p["key_name"]] }), err
}

// SearchedSpatial returns the SPATIAL indexes that the applier would choose before any usable
// index. It omits indexes on columns without an SRID attribute, because MySQL never uses them.
func SearchedSpatial(ctx context.Context, db *sql.DB, name table.Name) ([]string, error) {
	parts, err := SearchableParts(ctx, db, name)
	if err != nil {
		return nil, err
	}
	var indexes []string
	for _, p := range parts {
		if p["index_type"] != "SPATIAL" {
			break
		}
		var srid sql.NullInt64
		err := db.QueryRowContext(ctx, `SELECT srs_id FROM information_schema.columns
			WHERE table_schema = ? AND table_name = ? AND column_name = ?`, name.Schema, name.Name, p["column_name"]).Scan(&srid)
		if err != nil {
			return nil, err
		}
		if srid.Valid {
			indexes = append(indexes, p["key_name"])
		}
	}
	return indexes, nil
}
