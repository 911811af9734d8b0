package state

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// Command is one command from a client. The Session is updated only when the server's response to
// the command arrives. A command that gets no response can therefore be passed to Describe again,
// and sent to another server.
type Command struct {
	// Cause is what Refuse adds to the error for a lost transaction.
	Cause Loss
	// Analysis describes the statements that the command executes. It is never nil.
	Analysis *statement.Analysis
	// Text is the SQL text of the command's statements. Mode and Schema determine how the server
	// interprets that text.
	Text   string
	Mode   sqltext.Mode
	Schema string

	session  *Session
	payload  []byte
	own      statement.Analysis
	prepared *prepared // the statement that the command refers to
	settings *settings // the settings in effect for the current statement; nil if unknown
	rewriter rewrite.Session
	notices  []string // warnings that tell the client how its statements were rewritten
	recorded int      // number of statements that have been recorded in the session so far
	late     bool     // the server may have executed further statements after the one that is being recorded
	warnings uint16   // warning count of the last result
	// preparedVariable is set if the command's first statement is PREPARE ... FROM @variable. It
	// holds the value of that variable in UTF-8, which package admission reads from the server.
	preparedVariable string
	// rolledBack is set after a silent rollback: the server has rolled back the transaction during
	// a statement, but has reported no error.
	rolledBack bool
	// replacement is the error that the client got instead of the server's; see Failed.
	replacement *wire.Error
	lock        *lastLockUse
	batch       *Batch
	assigned    []string // user variables that are no longer lost if the command succeeds
	// needsRowCount is set if the command reads a lost ROW_COUNT(); see planRowCount.
	needsRowCount bool
}

var noStatements = &statement.Analysis{}

// Describe analyzes the first packet of a command and stores the result in c, reusing the memory of
// c. The payload must remain valid until the command is done.
func (s *Session) Describe(c *Command, payload []byte) {
	*c = Command{Analysis: noStatements, Mode: s.Mode(), Schema: s.settings.schema, session: s, payload: payload, own: c.own,
		rewriter: s.rewriter}
	s.forgetDroppedTables()
	if s.trackers.enabled && !s.trackers.refused && s.trackers.settingsKnown() {
		c.settings = s.settings
	}
	if id, ok := protocol.StatementID(payload); ok {
		c.prepared = s.prepared.byID[id]
	}
	switch p := c.prepared; {
	case c.Code() == wire.ComQuery:
		c.describeQuery()
	case c.Code() == wire.ComStmtPrepare:
		if text, notices := rewrite.Prepared(string(payload[1:]), c.Mode); len(notices) > 0 && len(text)+1 < wire.MaxPayload {
			c.notices, c.payload = notices, append(payload[:1:1], text...)
		}
	case c.Code() == wire.ComStmtExecute && p != nil:
		c.Analysis = p.analysis
		c.Text = p.text
		c.Mode = p.settings.mode
		c.Schema = p.settings.schema
		c.settings = p.settings
		c.notices = p.notices
	}
}

// Encrypted reports whether the cluster encrypts its tables.
func (c *Command) Encrypted() bool {
	return c.session.shared != nil && c.session.shared.Encrypted.Load()
}

func (c *Command) describeQuery() {
	s := c.session
	at, ok := protocol.ArgumentOffset(c.payload, s.caps)
	if !ok || len(c.payload) == wire.MaxPayload {
		c.Analysis = statement.Unknown
		return
	}
	c.Text = string(c.payload[at:])
	text, notices := c.rewriter.Rewrite(c.Text, rewrite.Context{Mode: c.Mode, Schema: c.Schema, MultiStatements: s.multi, Encrypted: c.Encrypted()})
	if text != c.Text && at+len(text) < wire.MaxPayload {
		c.Text = text
		c.notices = notices
		c.payload = append(c.payload[:at:at], text...)
	}
	c.analyzeQuery()
}

func (c *Command) analyzeQuery() {
	s := c.session
	c.Analysis = c.analyze(&c.own, c.Text, s.multi)
	if kind := c.Analysis.Kind(); kind == statement.Execute || kind == statement.Deallocate {
		c.prepared = s.prepared.byName[c.own.Statements[0].Name]
	}
	if c.Analysis == &c.own && c.own.Has(statement.Execute, statement.Deallocate, statement.Compound) {
		c.includeExecuted()
	}
}

func (c *Command) analyze(a *statement.Analysis, text string, multi bool) *statement.Analysis {
	if c.settings == nil && c.session.tracked && statement.DependsOnSyntax(text) {
		return statement.Unknown
	}
	a.Analyze(text, c.Mode, multi)
	return a
}

// includeExecuted finds the prepared statements that the command runs with EXECUTE, and adds their
// effects and names to the command's analysis.
func (c *Command) includeExecuted() {
	a, local := &c.own, map[string]*statement.Analysis{}
	include := func(executed *statement.Analysis) {
		a.Effects, a.Names = a.Effects|executed.Effects&^statement.ReadsPrepared, append(a.Names, executed.Names...)
	}
	for i := range a.Statements {
		s := &a.Statements[i]
		executed := local[s.Name]
		switch p := c.session.prepared.byName[s.Name]; {
		case s.Kind == statement.Prepare && s.Source.Kind == sqltext.String:
			local[s.Name] = c.analyze(new(statement.Analysis), s.Source.Value, false)
		case s.Kind == statement.Prepare:
			local[s.Name] = statement.Unknown
		case s.Kind == statement.Compound && s.Effects&statement.ReadsPrepared != 0: // a compound statement may execute any prepared statement
			for _, p := range c.session.prepared.byName {
				include(p.analysis)
			}
			for _, analysis := range local {
				include(analysis)
			}
		case executed == nil && p != nil:
			executed = p.analysis
			if p.missing && c.prepared == nil {
				a.Effects |= statement.ReadsPrepared
			}
		}
		if s.Kind == statement.Execute && executed != nil {
			include(executed)
		}
	}
}

// Code returns the command code.
func (c *Command) Code() byte {
	if len(c.payload) == 0 {
		return 0
	}
	return c.payload[0]
}

// runsPrograms reports whether the command contains CALL, EXECUTE or a compound statement. These
// run further statements, and can return any number of results.
func (c *Command) runsPrograms() bool {
	return c.Analysis.Has(statement.Call, statement.Execute, statement.Compound)
}

// MayRun reports whether the command contains a statement that satisfies the predicate, or may run
// one with EXECUTE. If the command prepares a text that is not a literal, as in PREPARE s FROM @q;
// EXECUTE s, the result is always true.
func (c *Command) MayRun(matches func(statement.Statement) bool) bool { return c.mayRun(matches, true) }

// mayRun is like MayRun. The parameter computed is the result for a text that is not a literal.
func (c *Command) mayRun(matches func(statement.Statement) bool, computed bool) bool {
	executes := c.Analysis.Has(statement.Execute)
	return slices.ContainsFunc(c.Analysis.Statements, func(s statement.Statement) bool {
		switch p := c.session.prepared.byName[s.Name]; {
		case s.Kind == statement.Execute && p != nil:
			return slices.ContainsFunc(p.analysis.Statements, matches)
		case s.Kind == statement.Prepare && executes && s.Source.Kind != sqltext.String:
			return computed
		case s.Kind == statement.Prepare && executes:
			return slices.ContainsFunc(c.analyze(new(statement.Analysis), s.Source.Value, false).Statements, matches)
		}
		return matches(s)
	})
}

// hasAssigned reports whether the command's statements, up to and including the current statement,
// assign the named system variable.
func (c *Command) hasAssigned(name string) bool {
	for i := range min(c.recorded+1, len(c.Analysis.Statements)) {
		if slices.Contains(c.Analysis.Statements[i].Variables, name) {
			return true
		}
	}
	return false
}

func (c *Command) assignsTracker() bool {
	return c.hasAssigned(trackVariables) || c.hasAssigned(trackTransaction) || c.hasAssigned(trackSchema)
}

// Indirect returns the effects of the stored programs that the command may run.
func (c *Command) Indirect(p Programs) statement.Effects {
	effects, complete := p.Effects(c.Analysis.Names)
	if !complete && c.runsPrograms() {
		return effects | statement.All
	}
	return effects
}

// FollowsDefinition reports whether the command is the first to run a program since the session has defined one.
// The catalog of stored programs may then be outdated. It reports that only once.
func (c *Command) FollowsDefinition() bool {
	if !c.session.definedProgram || !c.runsPrograms() {
		return false
	}
	c.session.definedProgram = false
	return true
}

// AwaitIndirect is like Indirect, but first waits until the catalog of stored programs includes all
// committed definitions. A client can use a new routine before the catalog has read its CREATE statement
// from the replicated log.
func (c *Command) AwaitIndirect(p Programs) statement.Effects {
	var names statement.NameSet
	names.Add(statement.NameOf(c.Schema))
	names.Add(c.Analysis.Names...)
	ctx, cancel := context.WithTimeout(context.Background(), catalogLimit)
	defer cancel()
	effects, err := p.EffectsSince(ctx, &names, time.Now())
	if err != nil {
		return statement.All
	}
	current, _ := p.Effects(c.Analysis.Names)
	return effects | current
}

// autoIsNull reports whether sql_auto_is_null may be on for the command. For a prepared statement,
// the value at the time of its preparation counts too.
func (c *Command) autoIsNull() bool {
	value, _ := c.session.Variable("sql_auto_is_null")
	if p := c.prepared; value != "ON" && p != nil && p.settings != nil {
		value, _ = p.settings.effective("sql_auto_is_null")
	}
	return value == "ON"
}

// NeedsThisServer reports whether the command must run before the session migrates. That is the
// case if the command reads a value, such as FOUND_ROWS(), that the migration could lose.
func (c *Command) NeedsThisServer() bool {
	l := &c.session.last
	atRisk := l.unknown & (statement.ReadsDiagnostics | statement.ReadsFoundRows)
	if l.rowCount > 0 {
		atRisk |= statement.ReadsRowCount
	}
	return c.Analysis.Effects&atRisk != 0
}

// CheckSession is the first step before the command is sent. If the command must be refused, it returns a
// *wire.Error to send to the client. If the session must end, it returns an Obstacle.
func (c *Command) CheckSession(conn Conn, programs Programs) error {
	s, server := c.session, server{conn, c.session.caps}
	if e := c.refusalForLoss(programs); e != nil {
		return e
	}
	if err := s.last.raiseReplacement(server); err != nil {
		return err
	}
	if s.tracked && s.trackers.pending && c.assignsTracker() { // assigning a tracker variable makes the server discard its pending state reports
		if err := s.flush(server); err != nil {
			return err
		}
	}
	if p := c.prepared; p != nil && p.missing && (p.existenceUnknown || (p.text == "" && c.Analysis.Kind() == statement.Execute)) {
		return c.refuseOnlyCommand(errLostStatement)
	}
	if s.prepared.moved && c.keepsEarlierCharset() && c.prepared.unbound {
		return c.refuseOnlyCommand(lostValue("the character set of its parameters"))
	}
	return nil
}

// RestoreValues prepares the server to run the command after a migration. It returns errors as CheckSession
// does.
func (c *Command) RestoreValues(conn Conn) error {
	s, server := c.session, server{conn, c.session.caps}
	if !s.prepared.moved && s.last.lost == 0 {
		return c.shortenTrackedList(server)
	}
	if c.prepared != nil && c.prepared.missing && protocol.HasResponse(c.Code()) {
		if err := c.prepareMissing(server); err != nil {
			return c.refuseOnlyCommand(err)
		}
	}
	if c.needsRowCount {
		return c.recoverRowCount(server)
	}
	return nil
}

// onlyDefinesProgram reports whether the command is the definition of a stored program, and nothing else. The
// analysis assumes that such a command also executes the statements of the body.
func (c *Command) onlyDefinesProgram() bool {
	if statements := c.Analysis.Statements; len(statements) != 1 || !statements[0].Tokens.DefinesProgram() {
		return false
	}
	s := rewrite.ScriptOf(c.Text, c.Mode).Only()
	if s == nil {
		return false
	}
	parts := s.Tokens().Parts()
	return parts[len(parts)-1].Is(0, "end")
}

func (c *Command) prepareMissing(server server) error {
	if err := c.session.flush(server); err != nil {
		return err
	}
	p, current := c.prepared, c.session.settings
	switch {
	case c.Code() == wire.ComStmtReset: // Send replaces this command with COM_PING, which would repeat the last warning count
		return server.exec("SHOW WARNINGS LIMIT 0")
	case c.Analysis.Kind() == statement.Deallocate:
		return server.exec("PREPARE " + sqltext.Name(p.name) + " FROM 'DO 0'")
	case p.text == "" || p.settings == nil || p.overflow:
		return errLostStatement
	}
	e := &environment{server: server, schema: current.schema}
	e.assignments = e.assignmentsFor(current)
	prepareErr := p.prepare(e)
	if err := e.enter(current); err != nil {
		return restoreFailed(err)
	}
	return prepareErr
}

// Send returns the payload that must be sent to the server. The caller must pass the response to
// the command's protocol.Observer methods.
func (c *Command) Send() (payload []byte, err error) {
	ps := &c.session.prepared
	p := c.prepared
	payload = c.payload
	id, ok := protocol.StatementID(payload)
	switch {
	case c.Code() == protocol.ComInspect, c.Code() == protocol.ComPermit, c.Code() == protocol.ComClaim:
		// Clients may not use these commands. Send a code that the server rejects as unknown.
		return append([]byte{protocol.ComInspect + 1}, payload[1:]...), nil
	case !ok, p == nil && !ps.usesServerID(id):
		return payload, nil
	case p == nil:
		return protocol.WithStatementID(payload, 0), nil
	}
	switch c.Code() {
	case wire.ComStmtLongData:
		ps.addLongData(p, payload)
	case wire.ComStmtClose:
		ps.discard(p)
		delete(ps.byID, id)
	case wire.ComStmtExecute:
		if payload, err = p.bind(payload, c.session.caps, c.session.settings); err != nil {
			return nil, err
		}
	}
	switch {
	case p.missing && c.Code() == wire.ComStmtReset: // the server does not have the statement, so there is nothing to reset
		return []byte{wire.ComPing}, nil
	case p.missing:
		return protocol.WithStatementID(payload, 0), nil
	case p.id != id:
		return protocol.WithStatementID(payload, p.id), nil
	}
	return payload, nil
}

// Conditions returns the extra rows that the proxy must add to the result of SHOW WARNINGS: its own
// warnings, and those from the session's previous server. For any other command, it returns nil.
func (c *Command) Conditions() [][]byte {
	if c.Analysis.Kind() != statement.ShowWarnings {
		return nil
	}
	return c.session.last.conditions
}

// CommitKilled is the server's error for a COMMIT that KILL QUERY has ended. The transaction is rolled back.
var CommitKilled = wire.Error{Code: wire.CodeInterrupted, State: "70100", Message: "Query execution was interrupted"}

// Refuse is called when the proxy rejects the command with error e. It leaves the session in the
// same state as if the server had returned that error. If e is &RolledBack, the error for a
// transaction that was lost in a failover, or &CommitKilled, Refuse also rolls back any transaction
// on the current server.
func (c *Command) Refuse(conn Conn, e *wire.Error, programs Programs) error {
	s, server := c.session, server{conn, c.session.caps}
	if p := c.prepared; p != nil && c.Code() == wire.ComStmtExecute && !p.missing {
		if _, err := conn.Do(protocol.ResetStatement(p.id)); err != nil {
			return err
		}
	}
	tx := s.tx
	if (e == &RolledBack || e == &CommitKilled) && (s.HasUnsettledLoss() || tx.open()) {
		told := lossReported
		if c.settlesLoss(programs) {
			told = lossSettled
		}
		r, err := server.query(rollback)
		if err != nil {
			return restoreFailed(err)
		}
		tx = transaction{status: r.Result.Status, told: told}
	}
	if err := s.signal(conn, new(c.Cause.Explain(e))); err != nil {
		return err
	}
	s.tx = tx // update the transaction state last: if the server is lost before this point, the client must still be told of the rollback
	c.consumeParameters()
	return nil
}

// RefuseWithoutServer is like Refuse, for a session that is between two servers. The error must not be RolledBack.
func (c *Command) RefuseWithoutServer(e *wire.Error) {
	l := &c.session.last
	l.setRowCount(-1)
	l.setDiagnostics(0, nil)
	l.warnings = 1
	l.replacement = e
	c.consumeParameters()
}

// SucceededWithoutServer records that the proxy has executed a statement that affects no rows, while the session is
// between two servers.
func (c *Command) SucceededWithoutServer() {
	c.session.last.setRowCount(0)
	c.session.last.setDiagnostics(0, nil)
}

// consumeParameters records what the server would have kept of a COM_STMT_EXECUTE that has failed.
func (c *Command) consumeParameters() {
	if s, p := c.session, c.prepared; p != nil && c.Code() == wire.ComStmtExecute {
		_, _ = p.bind(c.payload, s.caps, s.settings) // called only to record the parameter types
		s.prepared.clearLongData(p)
		p.unbound, p.cursor = true, false
	}
}

// signalText returns a statement that fails with the given error.
func signalText(e *wire.Error) string {
	const maxMessage = 128 // maximum number of characters in MESSAGE_TEXT
	message := fmt.Sprintf("%.*s", maxMessage, e.Message)
	return fmt.Sprintf("SIGNAL SQLSTATE %s SET MYSQL_ERRNO = %d, MESSAGE_TEXT = _utf8mb4 X'%x'", sqltext.Text(e.State), e.Code, message)
}

// Signal runs SIGNAL to put a proxy-generated error into the server's diagnostics area.
func Signal(conn Conn, caps uint32, e *wire.Error) error {
	_, err := conn.Do(protocol.Query(signalText(e), caps))
	return err
}

// signal is like Signal, and records the effect on the session.
func (s *Session) signal(conn Conn, e *wire.Error) error {
	err := Signal(conn, s.caps, e)
	if err == nil {
		s.last.setRowCount(-1)
		s.last.setDiagnostics(1, nil)
	}
	return err
}
