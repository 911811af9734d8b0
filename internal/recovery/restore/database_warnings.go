package restore

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/catalog"
	"github.com/phxsql/phxsql/internal/mysql/reconnect"
	"github.com/phxsql/phxsql/internal/mysql/sqltext"
	"github.com/phxsql/phxsql/internal/mysql/table"
)

// examine checks a restored database, and returns res with warnings added. It warns of rows that
// violate a foreign key, and of scheduled events that the server has dropped because their schedule
// has ended. The dropped events are removed from res.Events.
func (l *DatabaseLoader) examine(ctx context.Context, res DatabaseResult) (DatabaseResult, error) {
	created, err := catalog.List(ctx, l.session.Conn, catalog.Scope{Schema: l.into}, catalog.Event)
	if err != nil {
		return res, err
	}
	res.Events = slices.DeleteFunc(res.Events, func(event table.Name) bool {
		expired := !slices.ContainsFunc(created, func(e catalog.Entry) bool { return e.Name == event.Name })
		if expired {
			res.Warnings = append(res.Warnings, fmt.Sprintf("event %q is not restored, because its schedule has ended", event))
		}
		return expired
	})
	keys, err := catalog.ForeignKeys(ctx, l.session.Conn)
	if err != nil {
		return res, err
	}
	for _, k := range keys {
		// Check only the foreign keys between the restored database and another database. If both
		// tables are in the restored database, they are from the same point in time, so the restore
		// cannot have caused a violation.
		if strings.EqualFold(k.Child.Schema, l.into) == strings.EqualFold(k.Parent.Schema, l.into) {
			continue
		}
		switch n, err := l.countOrphans(ctx, k); {
		case err != nil && reconnect.IsTransient(err):
			return res, err
		case err != nil:
			res.Warnings = append(res.Warnings, fmt.Sprintf("the foreign key from %q to %q is not verified: %q", k.Child, k.Parent, err))
		case n > 0:
			res.Warnings = append(res.Warnings, fmt.Sprintf("%d rows of %q refer to rows that %q lacks", n, k.Child, k.Parent))
		}
	}
	return res, nil
}

// countOrphans returns the number of rows that violate a foreign key.
func (l *DatabaseLoader) countOrphans(ctx context.Context, k catalog.ForeignKey) (n int64, err error) {
	var present, equal []string
	for i, name := range k.ChildColumns {
		child := "c." + sqltext.Name(name)
		present, equal = append(present, child+" IS NOT NULL"), append(equal, child+" = p."+sqltext.Name(k.ParentColumns[i]))
	}
	err = l.session.Conn.QueryRowContext(ctx, fmt.Sprintf("SELECT COUNT(*) FROM %s c WHERE %s AND NOT EXISTS (SELECT 1 FROM %s p WHERE %s)",
		k.Child.Quoted(), strings.Join(present, " AND "), k.Parent.Quoted(), strings.Join(equal, " AND "))).Scan(&n)
	return n, err
}
