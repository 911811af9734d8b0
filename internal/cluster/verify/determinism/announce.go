package determinism

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/proxy"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// A pinned variable is a session variable, such as div_precision_increment, that affects
// expressions but is not recorded in the binary log. A session may use a table that depends on a
// pinned variable only if the session has the variable's global value.
//
// DDL can make a table depend on a pinned variable, for example by adding a stored generated column
// a / 3. At that time, other commands may already have passed the proxy's checks, and be waiting
// for the table's lock. The node therefore records ("announces") the DDL before it commits. The
// proxy checks new commands against the announcement, and running commands are interrupted if their
// session has a non-global value.

const (
	// announceTTL is how long the record of a pending DDL statement (an announcement) is kept if
	// the statement never reaches the log.
	announceTTL = 30 * time.Second
	// interruptTimeout limits how long a DDL commit waits for interrupted commands to end.
	interruptTimeout = 2 * time.Second
)

// announcement records a DDL statement that makes a table depend on pinned variables. The server
// may not have committed the statement yet.
type announcement struct {
	affects [len(pinned)]bool
	gtid    gtid.GTID // zero until the statement is in the log
	at      time.Time
}

func (a announcement) expired() bool {
	return a.gtid == gtid.GTID{} && time.Since(a.at) > announceTTL
}

// running is a client command in progress whose session has changed a pinned variable; see pinned.
type running struct {
	connection uint32
	script     *sqltext.Script
	assigned   map[string]assignment
	dynamic    bool // the command contains PREPARE or EXECUTE, so it may open tables that its text does not name
}

// track records that a client's command is running, so that announce can interrupt it. The record
// is removed when the caller calls done, or when the client's session ends.
func (m *Master) track(ctx context.Context, c *proxy.GuardedCommand, s script) (done func()) {
	recognized := &sqltext.Script{Text: c.Script.Text, Statements: slices.Clone(c.Script.Statements)}
	r, cache := &running{c.Connection, recognized, s.assigned, len(s.dynamic) > 0}, &m.dependents
	cache.mu.Lock()
	defer cache.mu.Unlock()
	cache.running[r] = true
	remove := func() {
		cache.mu.Lock()
		defer cache.mu.Unlock()
		delete(cache.running, r)
	}
	stop := context.AfterFunc(ctx, remove)
	return func() {
		stop()
		remove()
	}
}

// tracks reports whether the given connection is running a command in a session that has changed a
// pinned variable; see Master.track.
func (m *Master) tracks(connection uint32) bool {
	cache := &m.dependents
	cache.mu.Lock()
	defer cache.mu.Unlock()
	for r := range cache.running {
		if r.connection == connection {
			return true
		}
	}
	return false
}

// allAnnounced returns, for each pinned variable, the tables that will depend on it once the DDL
// statements in progress have committed. Before that, it removes the DDL statements that have
// already committed from the list of those in progress.
func (m *Master) allAnnounced(ctx context.Context) (announced dependents, err error) {
	c := &m.dependents
	c.mu.Lock()
	none := len(c.pending) == 0
	c.mu.Unlock()
	if none {
		return announced, nil
	}
	_, err = m.readDependents(ctx)
	for i := range announced {
		announced[i] = c.announced(i)
	}
	return announced, err
}

// announced returns the tables that will depend on the given pinned variable (see pinned) once the
// DDL statements in progress commit. The result maps the qualifiedKey of each table to its name,
// "schema.table".
func (c *dependentsCache) announced(variable int) map[string]string {
	c.mu.Lock()
	defer c.mu.Unlock()
	names := map[string]string{}
	for name, a := range c.pending {
		if a.affects[variable] && !a.expired() {
			names[qualifiedKey(name.Schema, name.Name)] = name.String()
		}
	}
	return names
}

// announce is called before a DDL statement commits. It returns nil unless the statement makes a
// table depend on a pinned variable (see pinned). Otherwise it records the dependency, and returns
// a function that interrupts conflicting commands. A running command conflicts if it could open the
// table with a non-global value of the variable.
func (m *Master) announce(q queryevent.Query, g gtid.GTID) (interrupt func(context.Context)) {
	if !mayDepend(q.Text) {
		return nil
	}
	name, ok := subjectOf(q.DDL())
	if !ok {
		return nil
	}
	a := announcement{affects: *affectedBy(q.Text), gtid: g, at: time.Now()}
	if !slices.Contains(a.affects[:], true) {
		return nil
	}
	c := &m.dependents
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.pending) == maxCached {
		clear(c.pending)
	}
	for i, earlier := range c.pending[name].affects {
		a.affects[i] = a.affects[i] || earlier
	}
	c.pending[name] = a
	commands := slices.Collect(maps.Keys(c.running))
	return func(ctx context.Context) {
		ctx, cancel := context.WithTimeout(ctx, interruptTimeout)
		defer cancel()
		for _, r := range commands {
			if m.conflicts(ctx, r, name, a) {
				m.interrupt(ctx, r, name)
			}
		}
	}
}

// conflicts reports whether a running command must be interrupted because of a DDL statement that
// is about to commit. That is the case if the command may open the altered table, and its session
// has a non-global value of a pinned variable on which the table will depend. The result is also
// true if the session's values cannot be read.
func (m *Master) conflicts(ctx context.Context, r *running, name table.Name, a announcement) bool {
	if !r.dynamic && !containsAny(r.script.Text, strings.ToLower(name.Name)) {
		return false
	}
	server := m.o.Server
	differs, err := inspect(ctx, m, func(ctx context.Context) (bool, error) {
		schema, _, err := server.Activity(ctx, r.connection)
		if err != nil || (!r.dynamic && dependentIn(r.script, schema, map[string]string{qualifiedKey(name.Schema, name.Name): name.String()}) == "") {
			return false, err
		}
		for i, p := range pinned {
			if !a.affects[i] {
				continue
			}
			global, err := server.GlobalVariables(ctx, p.Name)
			if err != nil {
				return false, err
			}
			differs, err := r.assigned[p.Name].differs(global[p.Name], func() (bool, error) {
				session, err := server.SessionVariables(ctx, r.connection, p.Name)
				return differsFromGlobal(p.Name, session, global), err
			})
			if differs || err != nil {
				return differs, err
			}
		}
		return false, nil
	})
	return differs || err != nil
}

// interrupt sends KILL QUERY until a command has ended. One attempt is not enough, because the
// command may not have reached the server yet.
func (m *Master) interrupt(ctx context.Context, r *running, name table.Name) {
	c := &m.dependents
	for backoff := (retry.Backoff{Min: time.Millisecond, Max: 50 * time.Millisecond}); ; {
		c.mu.Lock()
		runs := c.running[r]
		c.mu.Unlock()
		if !runs {
			return
		}
		err := m.o.Server.Interrupt(ctx, r.connection)
		if err == nil {
			err = retry.Sleep(ctx, backoff.Next())
		}
		if err != nil {
			m.o.Logger.Warn("a statement could not be interrupted; the table will be compared", telemetry.KeyName, name.String(), telemetry.KeyError, err)
			m.o.Suspect([]table.Name{name})
			return
		}
	}
}
