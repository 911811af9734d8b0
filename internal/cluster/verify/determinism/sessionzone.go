package determinism

import (
	"context"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/proxy"
)

// This file determines a session's time zone at its commit without a query. A session begins with
// the global zone. Only these can change it:
//
//   - init_connect;
//   - a command that mentions time_zone, or that runs dynamic SQL through EXECUTE or CALL;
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
}

// noteZoneCommand records a command that could change its session's time zone. The result is nil
// for any other command. Otherwise the caller must call it when the command has ended.
func (m *Master) noteZoneCommand(ctx context.Context, c *proxy.GuardedCommand, s script) (done func()) {
	if !s.executes && len(s.calls) == 0 && !c.Script.Truncated && !containsAny(c.Script.Text, timeZone) {
		return nil
	}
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
	last     reading // the session's variables as the tail has last read them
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

// knownZone returns the time zone of a session that waits in its commit, or "" if only a query can
// determine it.
func (a *Amender) knownZone(connection uint32) string {
	if s := a.survey.Load(); s == nil || s.programsSetZone || a.programsSetZone {
		return ""
	}
	m := a.m
	e := zoneEvidence{ReportedVariable: m.o.Reported(connection, timeZone), last: a.sessions[connection], since: a.programsKnownSince}
	changed := m.o.LoginOptionsChanged()
	m.mu.Lock()
	defer m.mu.Unlock()
	if commands := m.zoneCommands[connection]; commands != nil {
		e.commands = *commands
	}
	if m.login.at.After(changed) && e.Reset.After(changed.Add(loginMargin)) && m.login.values[initConnect] == "" {
		e.initial = m.login.values[timeZone]
	}
	return e.zone()
}
