package proxy

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/socket"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/proxy/state"
	"github.com/phxsql/phxsql/internal/sql/charset"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// Guard checks statements before the local server executes them. It acts on statements that
// followers could not reproduce from the binary log alone. The Guard also checks the sessions that
// other members forward to this node, whichever release those members run.
type Guard interface {
	// Checks reports whether Admit must be called for a command. It must be cheap, because it is
	// called for every query, except a single SELECT without variables and optimizer hints while no
	// stored function needs a check.
	Checks(script *sqltext.Script, session *GuardedSession) bool
	// Admit is called before the command is executed, and returns a *wire.Error to reject the
	// command. Otherwise it may return a function done, which must not block. The proxy calls done
	// once, when the command has been answered or abandoned. The context is canceled when the
	// session ends.
	Admit(ctx context.Context, c *GuardedCommand) (done func(), err error)
}

// GuardedCommand is a command that the Guard checks: a query, or a request to prepare or execute a
// prepared statement.
type GuardedCommand struct {
	// Charset is the character set of Script, or nil if it is not known.
	Charset       *charset.Set
	Connection    uint32          // the session's connection ID on the server
	Script        *sqltext.Script // valid only until Admit returns
	Executes      bool            // true if the master executes the statement; false if it is only prepared, or sent to the read-only port
	InTransaction bool
	Autocommit    bool
	Session       *GuardedSession
	// Query runs a statement in the session, and returns the number of result rows. Query is nil if
	// another member executes the command; the Guard must then only update Session.
	Query func(sql string) (rows int, err error)
	// ReadTable is like Query, for a query that reads a table before DDL. It ends a transaction that the query has begun.
	ReadTable func(sql string) (rows int, err error)
}

// GuardedSession is the Guard's per-session state.
type GuardedSession struct {
	Watched bool // if set, the Guard checks every statement of the session, regardless of Guard.Checks
	// ZoneInDoubt is set if a command may have changed the time zone since the Guard last examined it.
	ZoneInDoubt bool
	Notes       []string
	// Schemas holds the default schemas in which the session may have prepared one of Notes.
	Schemas []string
	// Definitions holds the SQL texts that a later EXECUTE may run. The Guard must check these
	// texts when the session sends EXECUTE.
	Definitions []string
	// Named holds the Guard's information about each statement that the session has created with
	// PREPARE. The key is the statement's name.
	Named map[string]string
}

// guardState is the session state that is kept for the Guard, which checks statements before the
// local server executes them. Only the goroutine that has acquired the dispatcher may use it.
type guardState struct {
	GuardedSession

	watch atomic.Bool     // set by Proxy.WatchSessions, from any goroutine
	ctx   context.Context // canceled when the session ends; created on first use
	done  func()          // the Guard's callback for the current command, or nil; always guarded by the session's mu
	reset time.Time       // see Variables.Reset; always guarded by the session's mu
}

// watched reports whether the Guard must check every statement of the session.
func (g *guardState) watched() bool { return g.Watched || g.watch.Load() }

// commandEnded calls the function that Guard.Admit returned for the current command, if there is
// one. The caller holds the session's mu.
func (g *guardState) commandEnded() {
	if g.done != nil {
		g.done()
		g.done = nil
	}
}

// WatchSessions makes the Guard check every statement of all current sessions, starting with each
// session's next command; see GuardedSession.Watched.
func (p *Proxy) WatchSessions() {
	for _, s := range append(p.rw.all(), p.ro.all()...) {
		s.stages.guard.watch.Store(true)
	}
}

// consultGuard is the stage that passes a command to the Guard.
func (d *dispatcher) consultGuard() result {
	s, guard := d.s, d.s.port.proxy.opt.Guard
	g := &s.stages.guard
	g.Watched = g.watched()
	if guard == nil || (d.selects && !g.Watched && !hasVariableOrHint(d.command.Text) && s.port.proxy.opt.Programs.Index().Queried() == 0) {
		return next()
	}
	script := d.script()
	if len(script.Statements) == 0 || state.OnlyReadsDefaults(script.Text) {
		return next()
	}
	if !g.Watched && !guard.Checks(script, &g.GuardedSession) {
		return next()
	}
	// Another member executes the command. Only update the Guard's session state, in case the session later
	// migrates to this node.
	if s.target.Kind != RouteLocal {
		_, err := guard.Admit(context.Background(), &GuardedCommand{Script: script, Session: &g.GuardedSession})
		return nextOrRefuse(err)
	}
	socket.HandOff(s.socket)
	if g.ctx == nil {
		g.ctx, _ = s.context(math.MaxInt64)
	}
	s.mu.Lock()
	status := s.conversation.Status()
	s.mu.Unlock()
	done, err := guard.Admit(g.ctx, &GuardedCommand{
		Connection: s.handshake.Greeting.Connection, Script: script, Charset: d.command.ClientCharset(),
		InTransaction: status&wire.StatusInTransaction != 0, Autocommit: status&wire.StatusAutocommit != 0,
		Executes: s.port.rw && d.payload[0] != wire.ComStmtPrepare, Session: &g.GuardedSession, Query: d.countRows, ReadTable: d.readTable,
	})
	s.mu.Lock()
	g.done = done
	s.mu.Unlock()
	if err != nil { // check whether the server is gone, so that a lost connection is not reported as a rejection
		if _, lost := d.Do([]byte{wire.ComPing}); lost != nil {
			return end(lost)
		}
	}
	return nextOrRefuse(err)
}

// showDefaultsToGuard updates the Guard's session state if the proxy's own query assigns defaults that differ from
// the local server's global values. Such a query passes no stage on this node.
func (d *dispatcher) showDefaultsToGuard(payload []byte) error {
	guard := d.s.port.proxy.opt.Guard
	if guard == nil || !state.AssignsDefaults(d.textOf(payload)) {
		return nil
	}
	_, err := guard.Admit(context.Background(), &GuardedCommand{Script: d.scriptOf(payload), Session: &d.s.stages.guard.GuardedSession})
	return err
}

func (d *dispatcher) countRows(sql string) (int, error) {
	r, err := d.Do(protocol.Query(sql, d.s.handshake.Caps))
	if err != nil {
		return 0, err
	}
	if r.Err != nil {
		return 0, r.Err
	}
	return len(r.Rows), nil
}

// readTable implements GuardedCommand.ReadTable. Like DDL that fails, it discards what SET TRANSACTION has announced.
func (d *dispatcher) readTable(sql string) (int, error) {
	before, err := d.Do([]byte{wire.ComPing}) // the last response may have been an error, which has no status flags
	if err != nil {
		return 0, err
	}
	rows, err := d.countRows(sql)
	if before.Err != nil || before.Result.Status&(wire.StatusInTransaction|wire.StatusAutocommit) != 0 {
		return rows, err
	}
	_, failure := d.countRows(state.Rollback)
	return rows, cmp.Or(err, failure)
}

// Refuse ends the session that has the given connection ID on the local server. The client receives
// e as the response to its current command. The caller must make sure that the command does not
// commit.
func (p *Proxy) Refuse(connection uint32, e *wire.Error) {
	p.withSession(connection, func(s *session) {
		s.noteLostStatement() // the rollback can take a restart of the server
		s.stop(ending{kind: endClosed, failure: *e})
	})
}

// Variables is what the proxy knows about a session's system variables without asking the server.
type Variables struct {
	// Reset is when the session's variables last got their global values: at the login, at a
	// migration, at COM_CHANGE_USER or at COM_RESET_CONNECTION.
	Reset time.Time
	// Changed holds the values that the server has reported since the time Reset for
	// Options.RecordedVariables. The server reports a change when the client's statement has ended.
	Changed map[string]string
}

// Variables returns the variables of the session that has the given connection ID on the local
// server, even if another member tracks the session's state. It returns the zero value if there is
// no such session.
func (p *Proxy) Variables(connection uint32) (v Variables) {
	p.withSession(connection, func(s *session) { v = Variables{s.stages.guard.reset, s.conversation.Variables()} })
	maps.DeleteFunc(v.Changed, func(name, _ string) bool { return !slices.Contains(p.opt.RecordedVariables, name) })
	return v
}

// resetVariables records that the session's system variables are reset to their global values. The
// caller holds mu.
func (d *dispatcher) resetVariables() {
	s := d.s
	s.stages.recognizer.reset(&s.handshake)
	if s.port.rw && s.target.Kind == RouteLocal {
		s.stages.guard.reset = time.Now()
		recorded := s.port.proxy.opt.RecordedVariables
		if !s.role.tracksState() {
			recorded = append(slices.Clip(recorded), variableSQLMode, variableCharset)
		}
		s.conversation.RecordVariables(recorded)
	}
}

// withSession calls f for the read-write session that has the given connection ID on the local
// server. It holds the session's mu during the call.
func (p *Proxy) withSession(connection uint32, f func(*session)) {
	s := p.rw.ids.find(connection)
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.target.Kind == RouteLocal && s.handshake.Greeting.Connection == connection {
		f(s)
	}
}

func hasVariableOrHint(text string) bool {
	return strings.Contains(text, "@") || strings.Contains(text, "/*+")
}
