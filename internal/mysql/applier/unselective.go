package applier

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

const (
	// selectivitySample is the number of rows that are sampled to compare the selectivity of
	// indexes.
	selectivitySample = 2000
	// moreSelective is the factor by which another index must have more distinct values than a
	// table's first index. Only then is the first index hidden, so that the applier searches the
	// other one.
	moreSelective = 10
)

// HideUnselective speeds up a replica that must apply its backlog before promotion. To find a row
// in a table without a primary key, the applier searches the table's first index, however many rows
// match there. HideUnselective examines the tables that the applier is changing. If, for example, a
// table's third index is much more selective than its first, HideUnselective makes the first two
// invisible. Stopping replication makes them visible again.
//
// Indexes are hidden only if the given callback returns true. The callback must return false while
// the backlog contains anything that depends on table definitions, such as DDL.
func (s *SpatialIndexes) HideUnselective(ctx context.Context, settled func() bool) error {
	tables, err := sqladmin.CollectRows(ctx, s.server.DB(), `SELECT DISTINCT l.OBJECT_SCHEMA, l.OBJECT_NAME FROM performance_schema.metadata_locks l
		JOIN performance_schema.threads t ON t.THREAD_ID = l.OWNER_THREAD_ID JOIN `+coordinators+` c ON c.THREAD_ID = t.PARENT_THREAD_ID
		WHERE l.OBJECT_TYPE = 'TABLE' AND l.LOCK_TYPE = 'SHARED_WRITE' AND l.OBJECT_SCHEMA <> 'mysql'`,
		nil, func(n *table.Name) []any { return []any{&n.Schema, &n.Name} })
	for _, name := range tables {
		var indexes []string
		if err == nil {
			indexes, err = s.unselective(ctx, name)
		}
		if err != nil || len(indexes) == 0 {
			continue
		}
		err = s.retryChange(ctx, func() error {
			if !settled() {
				return nil
			}
			s.server.Logger().Info("unselective indexes hidden until the backlog is applied", telemetry.KeyName, name.String())
			return s.hide(ctx, name, indexes)
		}, nil)
	}
	if err != nil {
		return fmt.Errorf("hide unselective indexes: %w", err)
	}
	return nil
}

// unselective returns the indexes to hide, so that the applier finds a table's rows through a much
// more selective index. These are the indexes that the applier would consider before that one. It
// returns nothing if the table has a primary key, or a unique key on NOT NULL columns.
func (s *SpatialIndexes) unselective(ctx context.Context, name table.Name) ([]string, error) {
	parts, err := sqladmin.SearchableParts(ctx, s.server.DB(), name)
	if err != nil {
		return nil, err
	}
	var indexes []string
	columns, partial := map[string][]string{}, map[string]bool{}
	for _, p := range parts {
		index := p["key_name"]
		if columns[index] == nil {
			indexes = append(indexes, index)
		}
		columns[index] = append(columns[index], sqltext.Name(p["column_name"]))
		partial[index] = partial[index] || p["non_unique"] != "0" || p["null"] == "YES"
		if p["index_type"] == "SPATIAL" {
			return nil, nil
		}
	}
	if len(indexes) < 2 || !partial[indexes[0]] {
		return nil, nil
	}
	distinct := make([]int, len(indexes))
	for i, index := range indexes {
		list := strings.Join(columns[index], ", ")
		query := fmt.Sprintf("SELECT COUNT(*) FROM (SELECT DISTINCT * FROM (SELECT %s FROM %s USE INDEX () LIMIT %d) s) d",
			list, name.Quoted(), selectivitySample)
		if err := s.server.QueryRow(ctx, "sample "+name.String(), query, &distinct[i]); err != nil {
			return nil, err
		}
	}
	if best := slices.Max(distinct); best >= moreSelective*distinct[0] {
		return indexes[:slices.Index(distinct, best)], nil
	}
	return nil, nil
}
