package sqladmin

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/table"
)

// Counters returns global status variables by name, such as Questions. Unknown names are omitted.
func (s *Sessions) Counters(ctx context.Context, names ...string) (map[string]float64, error) {
	ctx, cancel := context.WithTimeout(ctx, QueryTimeout)
	defer cancel()
	args := make([]any, len(names))
	for i, name := range names {
		args[i] = name
	}
	rows, err := table.Strings(ctx, s.db, "SHOW GLOBAL STATUS WHERE Variable_name IN (?"+strings.Repeat(", ?", len(names)-1)+")", args...)
	if err != nil {
		return nil, fmt.Errorf("read status: %w", err)
	}
	values := make(map[string]float64, len(names))
	for _, row := range rows {
		if v, err := strconv.ParseFloat(row[1], 64); err == nil {
			values[row[0]] = v
		}
	}
	return values, nil
}

// BufferPoolUsage is the state of the InnoDB buffer pool.
type BufferPoolUsage struct {
	Used, Size uint64 // in bytes
	// Misses counts the page requests since the server started that had to wait for a read.
	Misses uint64
}

// BufferPoolUsage reads InnoDB's own counters. Unlike SHOW GLOBAL STATUS, it does not visit every
// session. It fails if a user has disabled these counters with innodb_monitor_disable.
func (s *Sessions) BufferPoolUsage(ctx context.Context) (u BufferPoolUsage, err error) {
	var pages, free, pageSize uint64
	err = s.QueryRow(ctx, "read the counters of the buffer pool", `SELECT MAX(IF(name = 'buffer_pool_pages_total', count, NULL)),
			MAX(IF(name = 'buffer_pool_pages_free', count, NULL)), MAX(IF(name = 'buffer_pool_reads', count, NULL)), @@innodb_page_size
		FROM information_schema.innodb_metrics WHERE subsystem = 'buffer' AND status = 'enabled'`, &pages, &free, &u.Misses, &pageSize)
	u.Used, u.Size = (pages-min(free, pages))*pageSize, pages*pageSize
	return u, err
}
