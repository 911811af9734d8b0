// Package state records the state of a session on its server, and recreates that state on another
// server.
//
// The state is a set of values. The server's session trackers report the schema, the system
// variables and the transaction state. Any other change is known only if package statement can
// derive it exactly from the SQL text; otherwise it is marked as unknown. Capture resolves unknown
// state by asking the server. Restore sets values; it never executes a client's statement again.
//
// A Session is not safe for concurrent use, and does I/O only through Conn.
package state

import (
	"time"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// Session is the state of one session. The zero value is ready for LoggedIn.
type Session struct {
	connection
	role     role
	settings *settings
	trackers trackers
	user     userVariables
	lost     lostVariables
	refusals map[string]int // see maxRefusals
	prepared preparedStatements
	held     resources
	tx       transaction
	last     lastResult
	rewriter rewrite.Session
	split    splitting

	// temporaryNames holds the names of the temporary tables that the session's own statements have created,
	// including those that the current command has dropped.
	temporaryNames statement.NameSet

	// definedProgram is set from the session's definition of a stored program until its next call of one.
	definedProgram bool

	commands uint64 // those with statements, since the login or the last reset

	schemaChanged bool // the default schema has changed since the login or the last reset
	// forcedReadOnly is set while the proxy, and not the client, has enabled transaction_read_only.
	forcedReadOnly bool

	// unknown holds the kinds of state that the session may have changed without the proxy learning
	// the details, such as user variables. The field usage is its counterpart for stored programs.
	// Both are cleared when Capture or Reconcile reads the state from the server.
	unknown statement.Effects
	usage   usage
}

// connection is the part of a session that survives COM_RESET_CONNECTION.
type connection struct {
	caps      uint32
	version   int
	collation uint16 // the collation that the login or COM_CHANGE_USER requested
	multi     bool   // multiple statements are enabled
	wasReset  bool
	// changedUser is set if the last login was not the first.
	changedUser bool
	tracked     bool
	defaults    TrackerSettings
	shared      *DefaultsCache // can be nil
	log         Redefinitions  // can be nil
	sentAt      uint64         // see Sending
}

type role struct {
	argument string // the argument of SET ROLE; empty for the default roles
	unknown  bool
}

// LoggedIn resets the state after a login or a COM_CHANGE_USER. The parameter defaults holds the
// server's global tracker settings.
func (s *Session) LoggedIn(h *protocol.Handshake, defaults TrackerSettings) {
	multi := s.multi
	if s.settings == nil {
		multi = h.Caps&wire.CapMultiStatements != 0
	}
	s.connection = connection{
		caps: h.Caps, version: sqltext.ParseVersion(h.Greeting.Version), multi: multi, tracked: h.Track, defaults: defaults,
		collation: h.Login.CollationID(), changedUser: s.settings != nil,
	}
	s.role = role{}
	s.usage = usage{since: time.Now()}
	s.tx.status = h.Status
	s.reset(h.Schema)
}

// reset discards the state that the server discards at COM_RESET_CONNECTION. Active roles survive a reset.
func (s *Session) reset(schema string) {
	s.usage.reset()
	*s = Session{
		connection: s.connection, role: s.role, usage: s.usage, settings: &settings{schema: schema, mode: sqltext.Mode{Version: s.version}},
		trackers: trackers{client: s.defaults}, prepared: preparedStatements{highest: s.prepared.highest}, tx: transaction{status: s.tx.status},
		last: s.last.afterReset(), split: splitting{calledNames: -1},
	}
}

// Mode returns the settings with which the server will parse the session's next statement.
func (s *Session) Mode() sqltext.Mode {
	m := s.settings.mode
	m.NoBackslashEscapes = s.tx.status&wire.StatusNoBackslashEscapes != 0
	return m
}

// KnowsMode reports whether the server has reported the settings that Mode returns.
func (s *Session) KnowsMode() bool {
	return s.trackers.enabled && !s.trackers.refused && !s.trackers.syntaxUnknown()
}

// Variable returns the session's value of a system variable, if it is known: the value that the server has
// last reported, or else the default that the session took at its login.
func (s *Session) Variable(name string) (string, bool) {
	value, ok := s.settings.effective(name)
	return value, ok && !s.trackers.stale[name]
}

// Status returns the status flags that describe the session rather than a statement.
func (s *Session) Status() uint16 { return s.tx.status & sessionStatus }

const sessionStatus = wire.StatusInTransaction | wire.StatusReadOnlyTransaction | wire.StatusAutocommit | wire.StatusNoBackslashEscapes

// InTransaction reports whether a transaction may be open.
func (s *Session) InTransaction() bool { return s.tx.open() }

// CanRollBack reports whether the proxy may tell the client that its transaction was rolled back
// (see RolledBack), if the session's server is lost. It returns false, for example, if the
// transaction may have committed.
func (s *Session) CanRollBack() bool { return s.tx.check() == nil }

// UserVariable returns the literal that a statement has last assigned to a user variable.
func (s *Session) UserVariable(name string) (value string, known bool) {
	v := s.user.values[name]
	return v.text, v.literal
}
