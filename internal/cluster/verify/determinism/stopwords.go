package determinism

import (
	"context"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/applier"
	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/table"
)

// readServerStopwords reads the global variable that names the stopword table of new FULLTEXT indexes.
func (m *Master) readServerStopwords(ctx context.Context) (variables, error) {
	return sqladmin.Inspect(ctx, m.o.Server, func(ctx context.Context) (variables, error) {
		return m.o.Server.GlobalVariables(ctx, applier.ServerStopwords)
	})
}

// withServerStopwords adds the server's stopword table to the event of a DDL statement, because a change of that
// option reaches the members at different times. If it may have changed during the statement, the tables are compared.
func (a *Amender) withServerStopwords(event binlog.Event, tables []table.Name) []byte {
	const name = applier.ServerStopwords
	m := a.m
	latest, known := m.globalsAt(time.Time{})[name]
	logged, before := latest, m.globalsAt(time.Unix(int64(event.Header().Timestamp), 0))[name]
	m.mu.Lock()
	r := m.commands[queryevent.Connection(event)]
	m.mu.Unlock()
	if r != nil && a.isOwn(event) {
		before, known = r.globals[name]
		logged = before
	}
	if before != latest && len(tables) > 0 {
		m.o.Suspect(tables)
	}
	if !known {
		return event
	}
	return queryevent.WithVariables(event, variables{name: logged})
}
