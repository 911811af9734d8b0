package determinism

import (
	"context"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/proxy"
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// This file reads a session's variables before its command is sent, so that the tail need not query
// them while all commits wait. Correctness does not depend on it: without a reading that is known to
// be current, the tail runs the query.

// readAheadTimeout limits how long a command waits for the readings of other sessions.
const readAheadTimeout = time.Second

// sessionVariables lists all variables that the tail may need for DDL.
var sessionVariables = append(slices.Clip(DDLVariables), "lc_time_names")

// logsVariables reports whether the tail adds the session's variables to a statement.
func logsVariables(d ddl.Statement) bool {
	if d.Kind == ddl.View {
		return d.Verb != ddl.Drop
	}
	_, defines := subjectOf(d)
	return defines && !d.Temporary && d.Verb != ddl.Rename && !d.Is(ddl.Drop, ddl.Table)
}

// commandReading is the reading of a session's variables that holds throughout one command.
type commandReading struct {
	reading
	globals variables // the server's stopword table before the command
	// programs is set if the command may run a function or a trigger. The reading then holds only if
	// no stored program sets one of the variables.
	programs bool
}

// readAhead reads the variables that the tail will need for a command. The result is nil, or a
// function that the caller must call when the command has ended.
func (m *Master) readAhead(ctx context.Context, c *proxy.GuardedCommand, s script) (done func()) {
	forDDL := s.logsVariables && keepsVariables(c.Script, s)
	forZone := m.needsZone(c.Script, c.Session)
	if forZone {
		c.Session.ZoneInDoubt = false
		forZone = !mayChangeZone(c.Script, s) && m.readingProvesZone(c.Connection)
	}
	if !forDDL && !forZone {
		return nil
	}
	own, err := m.readInTurn(ctx, c.Connection, forDDL)
	if err != nil || !forDDL {
		return nil
	}
	connection := c.Connection
	own.programs = s.queries
	m.mu.Lock()
	defer m.mu.Unlock()
	m.commands[connection] = own
	forget := func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		if m.commands[connection] == own {
			delete(m.commands, connection)
		}
	}
	stop := context.AfterFunc(ctx, forget)
	return func() {
		stop()
		forget()
	}
}

// keepsVariables reports whether only a function or a trigger could change one of sessionVariables
// during a command.
func keepsVariables(recognized *sqltext.Script, s script) bool {
	uncertain := slices.ContainsFunc(recognized.Statements, func(s sqltext.Statement) bool { return !s.Certain() })
	return !uncertain && !recognized.Truncated && !s.executes && len(s.calls) == 0 &&
		!containsAny(recognized.Text, sessionVariables...)
}

// needsZone reports whether a session whose time zone may be in doubt is about to change a table that
// depends on the zone. It misses changes through views and stored programs.
func (m *Master) needsZone(recognized *sqltext.Script, session *proxy.GuardedSession) bool {
	if !session.ZoneInDoubt {
		return false
	}
	writes := slices.ContainsFunc(recognized.Statements, func(s sqltext.Statement) bool { return changesRows(sqltext.Tokens{s.Verb}) })
	return writes && m.catalog.Load().namesZonedTable(recognized.Text)
}

// readInTurn reads a session's variables. Only one call at a time queries the server, so that many
// sessions cannot use up the connections that the server reserves for the agent.
func (m *Master) readInTurn(ctx context.Context, connection uint32, forDDL bool) (*commandReading, error) {
	select {
	case m.readingAhead <- struct{}{}:
		defer func() { <-m.readingAhead }()
		r, err := m.readSession(ctx, connection, sessionVariables)
		own := &commandReading{reading: r}
		if err == nil && forDDL {
			own.globals, err = m.readServerStopwords(ctx)
		}
		return own, err
	case <-time.After(readAheadTimeout):
		return nil, sqladmin.ErrBlocked
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// readingOfCommand returns the variables of a session that waits in its commit, or nil if they have
// not been read ahead, or may have changed since.
func (a *Amender) readingOfCommand(connection uint32) variables {
	m := a.m
	m.mu.Lock()
	r := m.commands[connection]
	m.mu.Unlock()
	if r == nil || r.at.Before(a.catalog.began) {
		return nil
	}
	if programs := a.catalog.programs(); r.programs && (programs.may(setVariables) || r.at.Before(programs.since)) {
		return nil
	}
	return r.values
}
