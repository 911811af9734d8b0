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
