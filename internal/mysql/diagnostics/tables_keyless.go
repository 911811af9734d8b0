package diagnostics

import (
	"context"
	"fmt"

	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/table"
)

// TableRows is a table with its estimated number of rows.
type TableRows struct {
	Table table.Name
	Rows  uint64
}

// Keyless returns the tables that have no key and at least minRows rows, largest first. A key here
// is a primary key, or a unique key on NOT NULL columns.
//
// InnoDB gives exactly these tables the hidden clustered index GEN_CLUST_INDEX, and the query reads
// the persistent statistics of that index. Unlike information_schema.TABLES, the query opens no
// table, so a client's metadata lock cannot block it. The result omits tables with
// STATS_PERSISTENT=0.
func (t *Tables) Keyless(ctx context.Context, minRows uint64) ([]TableRows, error) {
	list, err := sqladmin.CollectRows(ctx, t.DB(), `SELECT /*+ SET_VAR(lock_wait_timeout = 1) */
			s.database_name, SUBSTRING_INDEX(s.table_name, '#p#', 1) AS name, SUM(s.n_rows) AS total
		FROM mysql.innodb_table_stats s STRAIGHT_JOIN mysql.innodb_index_stats i USING (database_name, table_name)
		WHERE (s.n_rows >= ? OR s.table_name LIKE '%#p#%') AND s.table_name NOT LIKE '#sql%' AND i.index_name = 'GEN_CLUST_INDEX' AND i.stat_name = 'size'
		GROUP BY s.database_name, name HAVING total >= ? ORDER BY total DESC, s.database_name, name`, []any{minRows, minRows}, func(r *TableRows) []any {
		return []any{&r.Table.Schema, &r.Table.Name, &r.Rows}
	})
	if err != nil {
		return nil, fmt.Errorf("list tables without a key: %w", err)
	}
	return list, nil
}
