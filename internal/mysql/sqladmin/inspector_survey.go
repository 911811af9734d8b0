package sqladmin

import (
	"context"
	"fmt"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/table"
)

// WithExpressionsOrFullText returns the tables that have a generated column, a functional index, a
// check constraint or a FULLTEXT index. It opens no table.
func (i *Inspector) WithExpressionsOrFullText(ctx context.Context) ([]table.Name, error) {
	names, err := table.Collect(ctx, i.db, `SELECT table_schema, table_name FROM information_schema.columns WHERE generation_expression <> ''
		UNION SELECT table_schema, table_name FROM information_schema.table_constraints WHERE constraint_type = 'CHECK'
		UNION SELECT table_schema, table_name FROM information_schema.statistics WHERE expression IS NOT NULL OR index_type = 'FULLTEXT'`,
		nil, func(n *table.Name) []any { return []any{&n.Schema, &n.Name} })
	if err != nil {
		return nil, fmt.Errorf("read definitions: %w", err)
	}
	return names, nil
}

// ProgramsMention reports whether the body or the language of a routine or trigger contains one of the
// words, which must consist of lowercase letters and underscores. It ignores the routines that MySQL
// installs in the sys schema, and those of the agent.
func (i *Inspector) ProgramsMention(ctx context.Context, words ...string) (found bool, err error) {
	var inRoutine, inTrigger []string
	for _, word := range words {
		inRoutine = append(inRoutine, "LOCATE('"+word+"', LOWER(CONCAT_WS(' ', external_language, routine_definition)))")
		inTrigger = append(inTrigger, "LOCATE('"+word+"', LOWER(action_statement))")
	}
	err = i.db.QueryRowContext(ctx, `SELECT EXISTS (SELECT 1 FROM information_schema.routines
			WHERE NOT (routine_schema = 'sys' AND definer = 'mysql.sys@localhost') AND NOT (routine_schema = 'mysql' AND routine_name LIKE 'phxsql%')
			AND (`+strings.Join(inRoutine, " OR ")+`))
		OR EXISTS (SELECT 1 FROM information_schema.triggers WHERE `+strings.Join(inTrigger, " OR ")+`)`).Scan(&found)
	if err != nil {
		return false, fmt.Errorf("read definitions: %w", err)
	}
	return found, nil
}
