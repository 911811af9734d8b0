package determinism

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/applier"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

const (
	// verifyTimeout is the timeout for Master.verify.
	verifyTimeout = time.Minute
	// maxGlobals limits how many past readings of the global variables are kept; see
	// Master.ReadGlobals. At the limit, the oldest reading is dropped.
	maxGlobals = 256
)

// variables are the values of session variables, by name.
type variables = map[string]string

var (
	rowVariables = []string{timeZone}
	// DDLVariables names the session variables that the Amender adds to DDL. The proxy must record
	// their changes; see Options.Variables.
	DDLVariables = append([]string{timeZone, applier.ReadThreads}, applier.DDLVariables...)
)

// reading holds the values of variables at a point in time.
type reading struct {
	values variables
	at     time.Time
}

// ReadGlobals reads the global values of the variables in sessionVariables. Sessions that log in after
// the given time are assumed to start with these values. Call ReadGlobals whenever the global
// values may have changed.
func (m *Master) ReadGlobals(ctx context.Context, at time.Time) error {
	values, err := m.o.Server.GlobalVariables(ctx, append(slices.Clip(sessionVariables), initConnect, foldsNames, applier.ServerStopwords)...)
	if err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if at.After(m.login.at) {
		m.login = reading{values, at}
	}
	if n := len(m.globals); n == 0 || (at.After(m.globals[n-1].at) && !maps.Equal(values, m.globals[n-1].values)) {
		m.globals = append(m.globals[max(0, n+1-maxGlobals):], reading{values, at})
	}
	return nil
}

// globalsAt returns the global values at the given time, or the newest ones if the time is zero.
func (m *Master) globalsAt(t time.Time) (values variables) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for i, r := range m.globals {
		if i == 0 || t.IsZero() || r.at.Before(t) {
			values = r.values
		}
	}
	return values
}

// session returns the session variables of a connection that is waiting for the semi-sync
// acknowledgment of its commit. If the variables cannot be read now, the method estimates them (see
// derive), and reads them later in the background. If the estimate is not confirmed, the given
// tables are scheduled for a consistency check.
//
// After DDL, an estimate always leads to a consistency check. A later read proves nothing there,
// because a procedure or a multi-statement command may have restored a variable by then.
func (a *Amender) session(ctx context.Context, connection uint32, names []string, tables []table.Name) variables {
	server := a.m.o.Server
	read := func(ctx context.Context) (variables, error) {
		return server.SessionVariables(ctx, connection, names...)
	}
	a.m.inspections.Add(1)
	r, err := a.m.readSession(ctx, connection, names)
	if err == nil {
		return r.values
	}
	values := a.derive(connection, names)
	logged := values
	if !slices.Equal(names, rowVariables) {
		logged = nil
	}
	if len(tables) > 0 {
		go a.m.verify(ctx, logged, read, tables, err)
	}
	return values
}

// readSession queries variables of a session, and remembers them.
func (m *Master) readSession(ctx context.Context, connection uint32, names []string) (r reading, err error) {
	r.at = time.Now()
	r.values, err = sqladmin.Inspect(ctx, m.o.Server, func(ctx context.Context) (variables, error) {
		return m.o.Server.SessionVariables(ctx, connection, names...)
	})
	if err != nil {
		return r, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.sessions) == maxCached {
		clear(m.sessions)
	}
	m.sessions[connection] = r
	return r, nil
}

// lastReading returns a session's variables as they were last read.
func (m *Master) lastReading(connection uint32) reading {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.sessions[connection]
}

// verify runs when a session's variables could not be read at a commit, so that estimated values
// were logged. The parameter cause is the error of that read. verify reads the variables again, and
// requests a consistency check of the given tables unless the values equal those in logged. If
// logged is nil, verify requests the check after the read, whatever the result.
//
// Only one call at a time queries the server. While a lock blocks these queries, every commit can
// start another call. Together, the calls would use up the connections that the server reserves for
// the agent.
func (m *Master) verify(ctx context.Context, logged variables, read func(context.Context) (variables, error), tables []table.Name, cause error) {
	ctx, cancel := context.WithTimeout(ctx, verifyTimeout)
	defer cancel()
	var actual variables
	var err error
	select {
	case m.verifying <- struct{}{}:
		actual, err = read(ctx)
		<-m.verifying
	case <-ctx.Done():
		err = ctx.Err()
	}
	if err != nil || logged == nil || !maps.Equal(actual, logged) {
		m.o.Logger.Warn("session variables were not logged; the tables will be compared",
			telemetry.KeyName, fmt.Sprint(tables), telemetry.KeyError, errors.Join(cause, err))
		m.o.Suspect(tables)
	}
}

// derive estimates a session's variables without a query. It starts from the global values at the
// time of the session's login or last reset. It then applies the values that were last read from
// the session, if any, and the changes that the server has reported to the proxy.
//
// The estimate can be wrong, because the proxy does not see all changes. It misses those made by a
// procedure that is still running, by init_connect, or by a scheduled event.
func (a *Amender) derive(connection uint32, names []string) variables {
	tracked := a.m.o.Variables(connection)
	layers := []variables{a.m.globalsAt(tracked.Reset)}
	if last := a.m.lastReading(connection); last.at.After(tracked.Reset) {
		layers = append(layers, last.values)
	}
	values := variables{}
	for _, layer := range append(layers, tracked.Changed) {
		for _, name := range names {
			if value, ok := layer[name]; ok {
				values[name] = value
			}
		}
	}
	return values
}
