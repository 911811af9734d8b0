package determinism

import (
	"context"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/proxy"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// This file determines a session's time zone at its commit without a query. A session begins with
// the global zone. Only these can change it:
//
//   - init_connect;
//   - a command that mentions time_zone, or that contains EXECUTE;
//   - a CALL, if any stored program runs dynamic SQL;
//   - a stored program that mentions time_zone;
//   - the proxy, when it restores a migrated session. The server reports that assignment.
//
// If the effect of one of them is in doubt, the tail reads the zone from the server.

// loginMargin exceeds the duration of any login. The server copies the global values when a client
// connects, but the proxy notes the time at which the login ends.
const loginMargin = time.Minute

// zoneCommands describes a session's commands that could change its time zone.
type zoneCommands struct {
	session *proxy.GuardedSession
	running bool
	ended   time.Time // when the last of them ended
	// zone is the value that the last of them assigned, in lowercase, if it was a plain SET.
	zone string
	// lastOpaque is when the last of them ended that was not a plain SET. The server may not have
	// reported the effect of such a command.
	lastOpaque time.Time
	// calling and called are like running and ended, for commands that could change the zone only through
	// a procedure's dynamic SQL. The other fields omit those commands.
	calling bool
	called  time.Time
}

// withCalls returns the description of the commands for the case that procedures run dynamic SQL.
func (c zoneCommands) withCalls() zoneCommands {
	c.running = c.running || c.calling
	if c.called.After(c.ended) {
		c.ended = c.called
	}
	if c.called.After(c.lastOpaque) {
		c.lastOpaque = c.called
	}
	return c
}

// mayChangeZone reports whether a command can change the time zone without a stored program of a client.
// The word "execute" also matches sys.execute_prepared_stmt.
func mayChangeZone(recognized *sqltext.Script, s script) bool {
	return s.executes || recognized.Truncated || containsAny(recognized.Text, timeZone) ||
		(len(s.calls) > 0 && containsAny(recognized.Text, "execute", "session_track_"))
}

// noteZoneCommand records a command that could change its session's time zone. The result is nil
// for any other command. Otherwise the caller must call it when the command has ended.
func (m *Master) noteZoneCommand(ctx context.Context, c *proxy.GuardedCommand, s script) (done func()) {
	direct := mayChangeZone(c.Script, s)
	if !direct && len(s.calls) == 0 {
		return nil
	}
	c.Session.ZoneInDoubt = true
	plain := s.single && s.onlySets && !containsAny(c.Script.Text, "session_track_")
	connection := c.Connection
	m.mu.Lock()
	defer m.mu.Unlock()
	commands := m.zoneCommands[connection]
	if commands == nil || commands.session != c.Session {
		commands = &zoneCommands{session: c.Session}
		m.zoneCommands[connection] = commands
		context.AfterFunc(ctx, func() { m.forgetZoneCommands(connection, commands) })
	}
	if !direct {
		commands.calling = true
		return func() {
			m.mu.Lock()
			defer m.mu.Unlock()
			commands.calling, commands.called = false, time.Now()
		}
	}
	commands.running = true
	commands.zone = strings.Clone(s.zone)
	return func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		commands.running = false
		commands.ended = time.Now()
		if !plain {
			commands.lastOpaque = commands.ended
		}
	}
}

// forgetZoneCommands is called when a session ends. After a restart of the server, another session
// can have its connection ID.
func (m *Master) forgetZoneCommands(connection uint32, commands *zoneCommands) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.zoneCommands[connection] == commands {
		delete(m.zoneCommands, connection)
	}
}

// zoneEvidence is what the node knows about the time zone of a session that waits in its commit.
type zoneEvidence struct {
	proxy.ReportedVariable
	commands zoneCommands
	last     reading // the session's variables as they were last read
	// since is the time from which no stored program can have changed the zone.
	since time.Time
	// initial is the zone that the session had at the time Reset, or "" if that is in doubt.
	initial string
}

// zone returns the session's time zone, or "" if the evidence does not prove it.
func (e zoneEvidence) zone() string {
	read := e.last.values[timeZone]
	readIsCurrent := e.last.at.After(e.Reset) && e.last.at.After(e.commands.ended) && e.last.at.After(e.since)
	switch {
	case e.Reset.IsZero(), e.commands.running:
		return ""
	case readIsCurrent && (e.Value == "" || e.Value == read):
		return read
	case readIsCurrent, e.Reset.Before(e.since), e.commands.lastOpaque.After(e.Reset):
		return ""
	case e.commands.ended.After(e.Reset) && !strings.EqualFold(e.Value, e.commands.zone):
		return "" // the SET has failed, was not reported, or has assigned an expression
	case e.commands.ended.After(e.Reset), e.Value != "":
		return e.Value
	}
	return e.initial
}

// knownZone returns the time zone of the session that has logged a BEGIN event, or "" if only a query
// can determine it.
func (a *Amender) knownZone(begin []byte) string {
	if !a.isOwn(begin) {
		return ""
	}
	connection := queryevent.Connection(begin)
	return a.m.provenZone(connection, a.m.o.Reported(connection, timeZone), a.catalog.programs())
}

// provenZone returns a session's time zone, or "" if the evidence does not prove it.
func (m *Master) provenZone(connection uint32, reported proxy.ReportedVariable, p storedPrograms) string {
	if p.may(setZone) {
		return ""
	}
	changed := m.o.LoginOptionsChanged()
	m.mu.Lock()
	defer m.mu.Unlock()
	e := zoneEvidence{ReportedVariable: reported, last: m.sessions[connection], since: p.since}
	if commands := m.zoneCommands[connection]; commands != nil {
		e.commands = *commands
	}
	if p.may(runDynamicSQL) {
		e.commands = e.commands.withCalls()
	}
	if m.login.at.After(changed) && e.Reset.After(changed.Add(loginMargin)) && m.login.values[initConnect] == "" {
		e.initial = m.login.values[timeZone]
	}
	return e.zone()
}

// readingProvesZone is called before a session's command. It reports whether a reading of the session's
// variables would save the tail a query for the time zone.
func (m *Master) readingProvesZone(connection uint32) bool {
	v, p := m.o.Variables(connection), m.catalog.Load().programs()
	return !p.may(setZone) && m.provenZone(connection, proxy.ReportedVariable{Reset: v.Reset, Value: v.Changed[timeZone]}, p) == ""
}
