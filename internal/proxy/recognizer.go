package proxy

import (
	"sync"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// These system variables determine how the server splits a text into tokens.
const (
	variableSQLMode = "sql_mode"
	variableCharset = "character_set_client"
)

// errTooManyStatements refuses a query that the stages could examine only in part.
var errTooManyStatements = failure(wire.CodeUnknown, stateGeneral, "the query has more than 262,144 statements (hint: send it in parts)")

// recognizer splits a session's commands into statements for the stages; see dispatcher.script. Only the
// goroutine that has acquired the dispatcher may use it, except that an observer stores prepared texts
// while a response is pending.
//
// The session's mode comes from the first of these sources that knows it: the tracked state; the values
// that the server has reported to the member that tracks the state; the session's own SET statements.
type recognizer struct {
	script    *sqltext.Script // from the pool scripts; nil between commands
	syntax    rewrite.Syntax  // for the current command, if hasSyntax is set
	current   bool            // script describes dispatcher.payload
	hasSyntax bool

	// assumed is the syntax according to the login and the SET statements. after is the same for the time
	// when the last command has succeeded.
	assumed, after rewrite.Syntax
	sqlMode        string // the value that the server has reported last
	ansiQuotes     bool   // whether that value has ANSI_QUOTES

	// prepared holds the texts of a forwarded session's prepared statements, by ID. The server's
	// max_prepared_stmt_count limits its size.
	prepared map[uint32]preparedText
}

var scripts = sync.Pool{New: func() any { return new(sqltext.Script) }}

type preparedText struct {
	text string
	mode sqltext.Mode
}

// reset is called when the session's variables get their global values.
func (r *recognizer) reset(h *protocol.Handshake) {
	multi := r.assumed.MultiStatements || h.Caps&wire.CapMultiStatements != 0
	mode := sqltext.Mode{Encoding: sqltext.EncodingOfCollation(h.Login.CollationID()), Version: sqltext.ParseVersion(h.Greeting.Version)}
	r.assumed = rewrite.Syntax{Mode: mode, Doubts: sqltext.DoubtQuotes, MultiStatements: multi}
	r.after = r.assumed
	r.sqlMode, r.ansiQuotes = "", false
	r.prepared = nil
}

// replaced is called when a stage replaces the command's payload. It reports whether the text may have changed.
func (r *recognizer) replaced(before, after []byte) bool {
	changed := hasText(after[0]) && (len(before) != len(after) || &before[0] != &after[0])
	if changed {
		r.current = false
	}
	return changed
}

// forgetCommand drops the references to the command's text, so that an idle session holds little memory.
func (r *recognizer) forgetCommand() {
	const maxPooled = 16
	if r.script != nil && cap(r.script.Statements) <= maxPooled {
		clear(r.script.Statements)
		r.script.Text = ""
		scripts.Put(r.script)
	}
	r.script = nil
	r.current, r.hasSyntax = false, false
}

func hasText(code byte) bool { return code == wire.ComQuery || code == wire.ComStmtPrepare }

// script returns the statements that the current command executes or prepares. It has none for any other
// command, or for a text of 16 MiB or more. The result is valid until the command is sent or answered, or
// its payload is replaced.
func (d *dispatcher) script() *sqltext.Script {
	r := &d.s.stages.recognizer
	if r.current {
		return r.script
	}
	r.current = true
	if r.script == nil {
		r.script = scripts.Get().(*sqltext.Script)
	}
	if !r.hasSyntax {
		r.syntax, r.hasSyntax = d.syntax(), true
	}
	syntax := r.syntax
	text := ""
	switch code := d.payload[0]; {
	case hasText(code):
		text = d.textOf(d.payload)
	case code == wire.ComStmtExecute && d.role.tracksState():
		text, syntax.Mode = d.command.Text, d.command.Mode
	case code == wire.ComStmtExecute:
		id, _ := protocol.StatementID(d.payload)
		text, syntax.Mode = r.prepared[id].text, r.prepared[id].mode
	case code == wire.ComSetOption:
		r.assumed.MultiStatements, r.after.MultiStatements = true, true
	}
	after := rewrite.Recognize(r.script, text, syntax)
	if d.payload[0] == wire.ComQuery {
		r.after = after
	}
	return r.script
}

// scriptOf is like script, for a command of the proxy's own.
func (d *dispatcher) scriptOf(payload []byte) *sqltext.Script {
	script := new(sqltext.Script)
	rewrite.Recognize(script, d.textOf(payload), rewrite.Syntax{Mode: d.state.Mode(), MultiStatements: true})
	return script
}

// textOf returns the text of a COM_QUERY or COM_STMT_PREPARE, or "" if it continues in another packet.
func (d *dispatcher) textOf(payload []byte) string {
	at, ok := protocol.ArgumentOffset(payload, d.s.handshake.Caps)
	switch {
	case !ok || len(payload) == wire.MaxPayload:
		return ""
	case d.command.Text == string(payload[at:]): // share the copy that the tracked state has made
		return d.command.Text
	}
	return string(payload[at:])
}

// syntax returns how the server will read the current command.
func (d *dispatcher) syntax() rewrite.Syntax {
	s, r := d.s, &d.s.stages.recognizer
	if d.role.tracksState() && d.state.KnowsMode() {
		return rewrite.Syntax{Mode: d.state.Mode(), MultiStatements: r.assumed.MultiStatements}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	r.settle(s.conversation.Failed())
	if value, ok := s.conversation.Variable(variableSQLMode); ok {
		r.noteSQLMode(value)
	}
	if value, ok := s.conversation.Variable(variableCharset); ok {
		r.assumed.Mode.Encoding = sqltext.EncodingOf(value)
		r.assumed.Doubts &^= sqltext.DoubtEncoding
	}
	r.assumed.Mode.NoBackslashEscapes = s.conversation.Status()&wire.StatusNoBackslashEscapes != 0
	r.assumed.Doubts &^= sqltext.DoubtEscapes
	r.after = r.assumed
	return r.assumed
}

// settle adopts the changes that the last command has made. After an error, they are in doubt.
func (r *recognizer) settle(failed bool) {
	before := r.assumed
	r.assumed = r.after
	if !failed {
		return
	}
	r.assumed.Doubts |= before.Doubts
	if before.Mode.ANSIQuotes != r.after.Mode.ANSIQuotes {
		r.assumed.Doubts |= sqltext.DoubtQuotes
	}
	if before.Mode.Encoding != r.after.Mode.Encoding {
		r.assumed.Doubts |= sqltext.DoubtEncoding
	}
}

// noteSQLMode takes the value of sql_mode that the server has reported last.
func (r *recognizer) noteSQLMode(value string) {
	if value != r.sqlMode {
		r.sqlMode = value
		r.ansiQuotes = sqltext.Mode{}.WithSQLMode(value).ANSIQuotes
	}
	r.assumed.Mode.ANSIQuotes = r.ansiQuotes
	r.assumed.Doubts &^= sqltext.DoubtQuotes
}

// rememberPrepared is the stage that keeps the texts of a forwarded session's prepared statements.
func (d *dispatcher) rememberPrepared() result {
	r := &d.s.stages.recognizer
	switch d.payload[0] {
	case wire.ComStmtPrepare:
		text := d.script().Text
		p := preparedText{text: text, mode: r.syntax.Mode}
		d.observer = &prepareObserver{record: func(id uint32) {
			if r.prepared == nil {
				r.prepared = map[uint32]preparedText{}
			}
			r.prepared[id] = p
		}}
	case wire.ComStmtClose:
		id, _ := protocol.StatementID(d.payload)
		delete(r.prepared, id)
	}
	return next()
}

// prepareObserver records the statement ID that the server assigns in its response to
// COM_STMT_PREPARE, and passes the response on to another observer.
type prepareObserver struct {
	protocol.Observer // can be nil
	record            func(id uint32)
}

// Result implements protocol.Observer. The response to COM_STMT_PREPARE has no result.
func (o *prepareObserver) Result(*protocol.Result) {}

// EndColumns implements protocol.Observer.
func (o *prepareObserver) EndColumns(status uint16) uint16 { return status }

// Prepared implements protocol.Observer.
func (o *prepareObserver) Prepared(id uint32, parameters int, warnings uint16) uint32 {
	o.record(id)
	if o.Observer == nil {
		return id
	}
	return o.Observer.Prepared(id, parameters, warnings)
}

// Failed implements protocol.Observer.
func (o *prepareObserver) Failed(e *wire.Error) *wire.Error {
	if o.Observer == nil {
		return e
	}
	return o.Observer.Failed(e)
}

// Done implements protocol.Observer.
func (o *prepareObserver) Done(code uint16) {
	if o.Observer != nil {
		o.Observer.Done(code)
	}
}
