package proxy

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/logtext"
	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// The node that tracks a session's state reports its commands for the slow query log and the access log.
// That node sees each command once, whichever servers run it, and outlives the loss of the master.

// Logging selects the commands that are passed to Options.OnCommand. The zero value selects none.
type Logging struct {
	// Slow selects the statements that take at least Threshold, or are interrupted.
	Slow      bool
	Threshold time.Duration
	// Access selects DDL, account statements and denied commands. Writes adds every command that may
	// change rows or commit.
	Access, Writes bool
}

// SetLogging applies to the commands that begin afterward.
func (p *Proxy) SetLogging(l Logging) {
	l.Writes = l.Writes && l.Access
	if p.opt.OnCommand == nil || (!l.Slow && !l.Access) {
		p.logging.Store(nil)
		return
	}
	p.logging.Store(&l)
}

// CommandEvent describes a client's command that has ended.
type CommandEvent struct {
	// Slow, Access and Writes are the parts of Logging that have selected the command.
	Slow, Access, Writes bool

	At   time.Time // when the command ended
	Took time.Duration
	// These fields are as in ConnectionEvent, except that Schema is the command's default schema.
	Client       netip.AddrPort
	Port         string
	Split        bool
	User, Schema string
	Server       string
	Connection   uint32
	// Sent is set if the session's server has received the command. Follower is the member that has run it
	// instead, if any. Of a command that was repeated, they describe the last attempt.
	Sent     bool
	Follower uint64

	Code byte // the command's code
	// Text is the SQL that the command executes or prepares, with all its passwords. If Partial is set, it is
	// only the beginning, or is not known.
	Text    string
	Syntax  rewrite.Syntax
	Partial bool

	// Answered is false if the session has ended before the response did.
	Answered bool
	Response protocol.Summary
	// Commits is the part of the replicated log in which Connection's transactions belong to the command.
	Commits LogSpan
}

// LogSpan is a range of log positions. It ends at Through, or with the epoch that contains the position Epoch.
type LogSpan struct{ Epoch, After, Through uint64 }

// IsEmpty reports whether the span has no position.
func (s LogSpan) IsEmpty() bool { return s.Epoch == 0 || s.Through <= s.After }

// Denied reports whether the command has failed for lack of a privilege.
func (e *CommandEvent) Denied() bool { return slices.Contains(denials, e.Response.Code) }

var denials = []uint16{
	wire.CodeDatabaseAccessDenied, wire.CodeAccessDenied, wire.CodeTableAccessDenied, wire.CodePrivilegeNeeded,
	1095, // ER_KILL_DENIED_ERROR
	1143, // ER_COLUMNACCESS_DENIED_ERROR
	1345, // ER_VIEW_NO_EXPLAIN
	1370, // ER_PROCACCESS_DENIED_ERROR
	1410, // ER_CANT_CREATE_USER_WITH_GRANT
	1419, // ER_BINLOG_CREATE_ROUTINE_NEED_SUPER
	1698, // ER_ACCESS_DENIED_NO_PASSWORD_ERROR
	3530, // ER_ROLE_NOT_GRANTED
	3879, // ER_DB_ACCESS_DENIED
}

// commandRecord is what a session remembers about its current command. The stages begin it. From the time
// when the command is sent or answered, the session's mu guards it.
type commandRecord struct {
	logging *Logging // nil if no command is being recorded
	event   CommandEvent
	// uses holds the names through which a query could run a stored function, if Logging.Writes is set.
	uses []statement.Name
}

// countOnly selects no command for a log. Commands are still recorded, for StatementStats.
var countOnly Logging

// begin is the stage that notes the start of a command. A command that is restarted, or repeated on
// the next master, keeps its record.
func (r *commandRecord) begin(d *dispatcher) result {
	code := d.payload[0]
	logging := cmp.Or(d.s.port.proxy.logging.Load(), &countOnly)
	if r.logging != nil || !protocol.HasResponse(code) || code == wire.ComChangeUser || code == wire.ComClone {
		return next()
	}
	r.logging = logging
	r.event.Code, r.event.Schema = code, d.command.Schema
	switch {
	case logging == &countOnly:
	case d.selects && !logging.Writes:
		r.event.Text, r.event.Syntax.Mode = d.command.Text, d.command.Mode
	case hasText(code), code == wire.ComStmtExecute:
		r.event.copyText(d)
		r.event.Access = logging.Access && code != wire.ComStmtPrepare && (r.event.Partial || mayChange(d.script(), logging.Writes))
		if logging.Writes && code != wire.ComStmtPrepare && !r.event.Access {
			r.uses = statement.WritesOf(r.event.Text, r.event.Syntax.Mode).Names
			r.event.Access = r.usesWritingProgram(d.s)
		}
	case code == wire.ComInitDB:
		r.event.Text = "USE " + sqltext.Name(string(d.payload[1:min(len(d.payload), logtext.MaxLength)]))
	}
	return next()
}

func (e *CommandEvent) copyText(d *dispatcher) {
	script := d.script()
	e.Text, e.Syntax = script.Text, d.s.stages.recognizer.syntax
	switch only := script.Only(); {
	case e.Code == wire.ComStmtExecute:
		e.Syntax.Mode, e.Partial = d.command.Mode, e.Text == ""
	case len(d.payload) == wire.MaxPayload:
		at, _ := protocol.ArgumentOffset(d.payload, d.s.handshake.Caps)
		e.Text, e.Partial = string(d.payload[at:min(at+logtext.MaxLength, len(d.payload))]), true
	case only != nil && only.Verb.Is("execute") && d.command.Executed() != "":
		e.Text = d.command.Executed()
		e.Syntax.Doubts = sqltext.DoubtQuotes | sqltext.DoubtEscapes | sqltext.DoubtEncoding // it was prepared in an earlier mode
	}
}

// mayChange reports whether a command may change a definition or an account. With writes, it also
// reports whether the command is anything but queries, and may therefore change rows or commit.
func mayChange(script *sqltext.Script, writes bool) bool {
	statements := script.Statements
	for i := range statements {
		s := &statements[i]
		if logtext.ClassOf(s) > logtext.Write || (writes && (!s.Verb.Is("select", "show") || !s.Certain())) {
			return true
		}
	}
	return false
}

// usesWritingProgram reports whether the recorded query may change rows through a stored function. It is called
// before and after the query, because this node may learn of a new function only while the query runs.
func (r *commandRecord) usesWritingProgram(s *session) bool {
	if len(r.uses) == 0 {
		return false
	}
	effects, complete := s.port.proxy.opt.Programs.Effects(r.uses)
	return !complete || effects&statement.MayWrite != 0
}

// sent is called when the server gets the current command. The caller holds mu.
func (r *commandRecord) sent(s *session) {
	if r.logging == nil {
		return
	}
	position := s.position
	if s.viaMember {
		position = s.conversation.Upstream.Position
	}
	r.event.Sent, r.event.Follower = true, 0
	r.event.Server, r.event.Connection = s.target.Addr, s.handshake.Greeting.Connection
	r.event.Commits = LogSpan{Epoch: position, After: max(position, s.dispatcher.sentAt)}
}

// sentToFollower is called when a follower gets the current command. The caller holds mu.
func (r *commandRecord) sentToFollower(member uint64) {
	if r.logging != nil {
		r.event.Sent, r.event.Follower = false, member
		r.event.Commits = LogSpan{}
	}
}

// end is the observer that counts the command, and reports it if it is selected.
func (r *commandRecord) end(s *session, outcome commandEnd) {
	if r.logging == nil {
		return
	}
	e := &r.event
	answered := outcome.cause&responded != 0
	e.Response = outcome.response
	e.Took = s.dispatcher.current.age()
	s.port.proxy.statements.count(e, answered)
	e.Slow = r.logging.Slow && s.isSlow(e, r.logging.Threshold)
	e.Access = e.Access || (r.logging.Access && e.Denied()) || r.usesWritingProgram(s)
	if e.Slow || e.Access {
		e.Writes, e.Answered = r.logging.Writes, answered
		s.reportCommand(*e)
	}
	*r = commandRecord{}
}

// isSlow reports whether a command belongs in the slow query log. The caller holds mu.
func (s *session) isSlow(e *CommandEvent, threshold time.Duration) bool {
	switch code := e.Response.Code; {
	case code == 0:
	case code == errKilled.Code, code == wire.CodeQueryTimeout, s.stages.rules.interruption() != nil:
		threshold = 0
	case code == wire.CodeUserLimit && !e.Sent: // a rule delays its refusals, which would displace the entries of the incident itself
		return false
	}
	return e.Took >= threshold && (hasText(e.Code) || e.Code == wire.ComStmtExecute)
}

func (s *session) reportCommand(e CommandEvent) {
	e.At = time.Now()
	e.Client, e.Port = s.address(s.socket), s.port.name
	e.User, e.Split = s.handshake.Login.User, s.split.enabled
	if !e.Sent {
		e.Server, e.Connection = s.target.Addr, s.handshake.Greeting.Connection
	}
	e.Commits.Through = s.port.chosen(e.Sent)
	if upstream := &s.conversation.Upstream; upstream.Current { // this node may not have learned the commit yet
		e.Commits.Through = max(e.Commits.Through, upstream.Position)
	}
	s.port.proxy.opt.OnCommand(e)
}
