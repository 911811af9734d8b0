package sqladmin

import (
	"context"
	"fmt"
	"strconv"
	"strings"
)

// Counters returns global status variables by name, such as Questions. Unknown names are omitted.
func (s *Sessions) Counters(ctx context.Context, names ...string) (map[string]float64, error) {
	ctx, cancel := context.WithTimeout(ctx, QueryTimeout)
	defer cancel()
	args := make([]any, len(names))
	for i, name := range names {
		args[i] = name
	}
	rows, err := s.db.QueryContext(ctx, "SHOW GLOBAL STATUS WHERE Variable_name IN (?"+strings.Repeat(", ?", len(names)-1)+")", args...)
	if err != nil {
		return nil, fmt.Errorf("read status: %w", err)
	}
	defer rows.Close() //nolint:errcheck // checked by rows.Err
	values := make(map[string]float64, len(names))
	for rows.Next() {
		var name, text string
		if err := rows.Scan(&name, &text); err != nil {
			return nil, fmt.Errorf("read status: %w", err)
		}
		if v, err := strconv.ParseFloat(text, 64); err == nil {
			values[name] = v
		}
	}
	if err := rows.Err(); err != nil {
		return nil, fmt.Errorf("read status: %w", err)
	}
	return values, nil
}
