package mysqld

import (
	"context"
	"fmt"
)

// MayHide reports whether a stored function or a trigger may leave something in the session that
// calls it, which then does not show in the session's statements: a user variable, a lock, or a
// temporary table.
func (s *Sessions) MayHide(ctx context.Context) (bool, error) {
	const (
		own    = `NOT IN ('mysql', 'sys', 'information_schema', 'performance_schema')`
		leaves = `'(^|[^@])@[^@]|get_lock|temporary', 'i'`
	)
	var yes bool
	err := s.db.QueryRowContext(ctx, `SELECT
		EXISTS(SELECT 1 FROM information_schema.routines WHERE routine_type = 'FUNCTION' AND routine_schema `+own+` AND REGEXP_LIKE(routine_definition, `+leaves+`)) OR
		EXISTS(SELECT 1 FROM information_schema.triggers WHERE trigger_schema `+own+` AND REGEXP_LIKE(action_statement, `+leaves+`))`).Scan(&yes)
	if err != nil {
		return true, fmt.Errorf("look for routines that change sessions: %w", err)
	}
	return yes, nil
}
