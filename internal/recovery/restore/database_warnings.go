package restore

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/catalog"
	"github.com/phxsql/phxsql/internal/mysql/reconnect"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/sql/schema"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

// examine checks a restored database, and returns res with warnings added. It warns of connections
// with other databases, and of scheduled events that the server has dropped because their schedule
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
	warnings, err := l.connections(ctx, table.Name{Schema: l.into})
	res.Warnings = append(res.Warnings, warnings...)
	return res, err
}

// connections describes the foreign keys between a restored table or database and other tables,
// and the other objects that name it. A database has an empty table name.
func (s *staging) connections(ctx context.Context, restored table.Name) (warnings []string, err error) {
	inside := func(n table.Name) bool {
		return strings.EqualFold(n.Schema, restored.Schema) && (restored.Name == "" || strings.EqualFold(n.Name, restored.Name))
	}
	keys, err := table.Loader(ctx, s.session.Conn).ForeignKeys()
	if err != nil {
		return nil, err
	}
	for _, k := range keys {
		if inside(k.Child) == inside(k.Parent) {
			continue
		}
		switch n, err := s.countOrphans(ctx, k); {
		case err != nil && reconnect.IsTransient(err):
			return nil, err
		case err != nil:
			warnings = append(warnings, fmt.Sprintf("the foreign key from %q to %q is not verified: %q", k.Child, k.Parent, err))
		case n > 0:
			warnings = append(warnings, fmt.Sprintf("%d rows of %q refer to rows that %q lacks", n, k.Child, k.Parent))
		default:
			warnings = append(warnings, fmt.Sprintf("the foreign key from %q to %q connects restored and live data", k.Child, k.Parent))
		}
	}
	users, err := s.usersOf(ctx, restored)
	return append(warnings, users...), err
}

// usersOf describes the views and stored programs that name a restored table, or that name a
// restored database from outside.
func (s *staging) usersOf(ctx context.Context, restored table.Name) (warnings []string, err error) {
	programs, err := table.Loader(ctx, s.session.Conn).Programs()
	for _, p := range programs {
		if !slices.Contains(catalog.SystemSchemas, p.Name.Schema) && refersTo(p.Body, p.Name.Schema, restored) {
			warnings = append(warnings, fmt.Sprintf("the existing %s %q may use the restored data", p.Kind, p.Name))
		}
	}
	return warnings, err
}

func refersTo(body, defaultSchema string, restored table.Name) bool {
	if restored.Name == "" && strings.EqualFold(defaultSchema, restored.Schema) {
		return false
	}
	refers := func(r syntax.Reference) bool {
		return strings.EqualFold(cmp.Or(r.Schema, defaultSchema), restored.Schema) && (restored.Name == "" || strings.EqualFold(r.Name, restored.Name))
	}
	return slices.ContainsFunc(syntax.ParseWhole(body, sqltext.Mode{ANSIQuotes: true}).References(), refers)
}

// countOrphans returns the number of rows that violate a foreign key.
func (s *staging) countOrphans(ctx context.Context, k schema.ForeignKey) (n int64, err error) {
	var present, equal []string
	for i, name := range k.ChildColumns {
		child := "c." + sqltext.Name(name)
		present, equal = append(present, child+" IS NOT NULL"), append(equal, child+" = p."+sqltext.Name(k.ParentColumns[i]))
	}
	err = s.session.Conn.QueryRowContext(ctx, fmt.Sprintf("SELECT COUNT(*) FROM %s c WHERE %s AND NOT EXISTS (SELECT 1 FROM %s p WHERE %s)",
		k.Child.Quoted(), strings.Join(present, " AND "), k.Parent.Quoted(), strings.Join(equal, " AND "))).Scan(&n)
	return n, err
}
