package account

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/catalog"
	"github.com/phxsql/phxsql/internal/mysql/rowsafety"
	"github.com/phxsql/phxsql/internal/mysql/table"
)

// candidatesQuery lists the clients' views and stored programs that might change the mysql schema,
// because their definitions contain "mysql" or "install". It also lists all scheduled events in the
// mysql schema itself; events are the only objects that clients can create there.
const candidatesQuery = `SELECT kind, db, name FROM (
	SELECT 'EVENT' kind, event_schema db, event_name name, CONCAT(event_schema, ' ', event_definition) body FROM information_schema.events
	UNION ALL SELECT 'TRIGGER', trigger_schema, trigger_name, action_statement FROM information_schema.triggers WHERE trigger_schema <> 'sys'
	UNION ALL SELECT routine_type, routine_schema, routine_name, routine_definition FROM information_schema.routines
		WHERE routine_schema NOT IN ('mysql', 'sys')
	UNION ALL SELECT 'VIEW', table_schema, table_name, view_definition FROM information_schema.views
		WHERE table_schema NOT IN ('mysql', 'sys') AND is_updatable = 'YES'
	) o WHERE LOWER(body) LIKE '%mysql%' OR LOWER(body) LIKE '%install%' ORDER BY 1, 2, 3`

// systemWriters describes the views and stored programs that can change the mysql schema. Such
// objects prevent the conversion (see Clients.Convert). While partial_revokes is on, the server
// denies their changes. With the variable off, the server would execute them. The master's agent
// would then refuse to replicate the change, which would cause a failover.
func systemWriters(ctx context.Context, conn *sql.Conn) (found []string, err error) {
	candidates, err := table.Strings(ctx, conn, candidatesQuery)
	if err != nil {
		return nil, fmt.Errorf("list views and stored programs: %w", err)
	}
	for _, c := range candidates {
		id := catalog.ID{Kind: catalog.Kind(strings.ToLower(c[0])), Schema: c[1], Name: c[2]}
		o, err := catalog.Read(ctx, conn, id)
		if catalog.IsDropped(err) {
			continue
		}
		var changes bool
		if err == nil || errors.Is(err, catalog.ErrUnrepresentable) {
			changes, err = rowsafety.ChangesSystemSchema(ctx, conn, o)
		}
		if err != nil {
			return nil, fmt.Errorf("examine %v: %w", id, err)
		}
		if changes {
			found = append(found, fmt.Sprintf("%v can change the mysql schema", id))
		}
	}
	return found, nil
}
