package account

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/catalog"
	"github.com/phxsql/phxsql/internal/mysql/rowsafety"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/schema"
)

// isCandidate reports whether a client's view or stored program might change the mysql schema,
// because its definition contains "mysql" or "install". So might every scheduled event in the mysql
// schema itself; events are the only objects that clients can create there.
func isCandidate(p schema.Program) bool {
	if p.Name.Schema == "mysql" {
		return p.Kind == ddl.Event
	}
	body := strings.ToLower(p.Body)
	return (p.Kind != ddl.View || p.Updatable) && (strings.Contains(body, "mysql") || strings.Contains(body, "install"))
}

// systemWriters describes the views and stored programs that can change the mysql schema. Such
// objects prevent the conversion (see Clients.Convert). While partial_revokes is on, the server
// denies their changes. With the variable off, the server would execute them. The master's agent
// would then refuse to replicate the change, which would cause a failover.
func systemWriters(ctx context.Context, conn *sql.Conn) (found []string, err error) {
	programs, err := table.Loader(ctx, conn).Programs()
	if err != nil {
		return nil, err
	}
	for _, p := range programs {
		if !isCandidate(p) {
			continue
		}
		id := catalog.IDOf(p)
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
	slices.Sort(found)
	return found, nil
}
