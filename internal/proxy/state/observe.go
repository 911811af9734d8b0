package state

import (
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/systemschema"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/charset"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// outcome is what happened to one statement of a command.
type outcome uint8

const (
	succeeded outcome = iota
	failed
	uncertain // it is unknown whether the statement succeeded, failed, or was not executed
)

// Result implements protocol.Observer.
func (c *Command) Result(r *protocol.Result) {
	s, l := c.session, &c.session.last
	if s.trackers.pending && !s.trackers.overridden && c.hasAssigned(trackVariables) {
		s.trackers.failure = changedTrackers
	}
	c.reportRollback(r)
	s.absorb(r, c)
	s.trackers.addDeferred(r, c)
	c.warnings = r.Warnings
	kind := c.current()
	switch ends := kind != statement.Compound && (kind != statement.Call || !r.ResultSet); {
	case ends && r.InsertID != 0:
		c.recordWithID(r)
	case ends:
		c.recordNext(succeeded)
	case r.InsertID != 0:
		l.forgetInsertID()
	}
	if kind == statement.Update && r.ResultSet { // a query that begins with WITH
		l.apply(&statement.Statement{Kind: statement.Select}, succeeded)
	}
	c.recordRowCount(r, kind)
	if c.Code() != wire.ComReset {
		r.Status = s.tx.showLoss(r.Status)
	}
	if c.batch != nil {
		c.batch.follow(c, r)
	}
	if c.prepared != nil {
		c.prepared.cursor = r.CursorOpen
	}
	switch c.Code() {
	case wire.ComQuery, wire.ComStmtExecute:
		if r.Status&wire.StatusMoreResults == 0 {
			r.Warnings += min(uint16(len(c.notices)), ^r.Warnings)
		}
	case wire.ComStmtFetch:
		if c.prepared != nil && !c.prepared.cursor { // fetching the last row resets the statement's parameters
			s.prepared.clearLongData(c.prepared)
		}
	case wire.ComPing, wire.ComInitDB, wire.ComSetOption:
		if l.repeat {
			r.Warnings = l.warnings
		}
	}
}

// EndColumns implements protocol.Observer.
func (c *Command) EndColumns(status uint16) uint16 { return c.session.tx.showLoss(status) }

func (c *Command) recordRowCount(r *protocol.Result, kind statement.Kind) {
	l := &c.session.last
	switch {
	case r.ResultSet:
		l.setRowCount(-1)
	case kind == statement.GetDiagnostics: // GET DIAGNOSTICS leaves ROW_COUNT() unchanged
	case kind == statement.Compound && c.Analysis.Effects&statement.ReadsDiagnostics != 0:
		l.setRowCount(unknownRowCount)
	default:
		l.setRowCount(int64(r.AffectedRows))
	}
}

// Prepared implements protocol.Observer.
func (c *Command) Prepared(id uint32, parameters int, warnings uint16) uint32 {
	s := c.session
	p := &prepared{id: id, parameters: parameters, settings: s.settings, analysis: statement.Unknown, notices: c.notices}
	p.generation, p.preparedAt = s.split.generation, s.commands
	if len(c.payload) < wire.MaxPayload {
		p.text = string(c.payload[1:])
		p.analysis = c.analyze(new(statement.Analysis), p.text, false)
	}
	c.warnings = warnings
	s.preparedWithoutReport(p.analysis)
	return s.prepared.open(p)
}

// PrivilegeError returns MySQL's error for a statement that requires the given global privilege.
func PrivilegeError(privilege string) *wire.Error {
	return &wire.Error{Code: wire.CodePrivilegeNeeded, State: "42000",
		Message: "Access denied; you need (at least one of) the " + privilege + " privilege(s) for this operation"}
}

// Failed implements protocol.Observer. It replaces two errors that the proxy's own changes have
// caused. If a write fails because the proxy has made the transaction read-only, the client gets
// the error that a follower would return. If the proxy has rewritten a statement to a procedure
// call and the account may not call that procedure, the client gets the privilege error of the
// original statement.
func (c *Command) Failed(e *wire.Error) *wire.Error {
	switch {
	case e.Code == wire.CodeReadOnlyTransaction && c.session.forcedReadOnly:
		return errWrite
	case systemschema.IsDenial(e):
		return c.explainDenial(e)
	case e.Code == wire.CodeRoutineAccessDenied && len(c.notices) > 0:
		if privilege := rewrite.MissingPrivilege(e.Message); privilege != "" {
			c.notices, c.replacement = nil, PrivilegeError(privilege)
			return c.replacement
		}
	}
	return e
}

// Done implements protocol.Observer.
func (c *Command) Done(code uint16) {
	s := c.session
	if code != 0 {
		s.trackers.pending, c.warnings = true, 1
		s.last.setRowCount(-1)
		s.tx.failed(c, code)
		if code == wire.CodeSyntax || c.Analysis.Kind() == statement.Compound {
			c.notices = nil // they may concern a statement that the server has not executed
		}
	}
	c.recordDiagnostics(code)
	if c.replacement != nil {
		s.last.replacement = c.replacement
	}
	if len(c.Analysis.Statements) > 0 {
		c.recordStatements(code)
	}
	if s.trackers.pending || s.trackers.overridden {
		c.recordUnreported()
	}
	switch command := c.Code(); {
	case c.prepared != nil && (command == wire.ComStmtExecute || command == wire.ComStmtReset):
		s.prepared.clearLongData(c.prepared)
		c.prepared.unbound = c.prepared.unbound || code != 0 // if the master's proxy has refused the command, the server lacks its types
		if command == wire.ComStmtExecute && code == 0 {
			c.prepared.generation, c.prepared.executed = s.split.generation, true
		}
	case code != 0:
	case command == wire.ComSetOption && len(c.payload) > 1:
		s.multi = c.payload[1] == 0
	case command == wire.ComInitDB && (s.trackers.stale[trackSchema] || !s.tracked):
		name := string(c.payload[1:])
		s.schemaSelected(name)
		s.trackers.staleSchema = !charset.IsASCII(name) // the name is in the client's character set, so only an ASCII name is reliable
	case command == wire.ComReset:
		stale := s.trackers.staleSchema || s.trackers.failure != "" || s.unknown&statement.SetsSystemVariables != 0
		s.reset(s.settings.schema)
		s.wasReset, s.trackers.staleSchema = true, stale
	}
	c.payload, c.Text = nil, ""
	if cap(c.own.Statements) > 4 || cap(c.own.Names) > 256 { // free large slices, so that an idle session holds little memory
		c.own = statement.Analysis{}
	}
}

// Committed records that the command has committed a transaction, although the server was lost
// before it could respond. If exact is set, the result has the row count and the ID of that response.
func (c *Command) Committed(r *protocol.Result, exact bool) {
	s := c.session
	if c.Chains() {
		s.tx = s.tx.chained()
		s.held.untouched = true
	} else {
		s.CommittedImplicitly()
	}
	s.trackers.pending = true
	if c.Analysis.Has(statement.Set) {
		s.unknown |= statement.SetsSystemVariables
	}
	switch {
	case c.EndsWithComment():
		s.last.setRowCount(0)
	case exact:
		s.last.setRowCount(int64(r.AffectedRows))
	default:
		s.last.setRowCount(unknownRowCount)
	}
	switch {
	case exact && r.InsertID != 0:
		c.recordWithID(r)
	case !exact && c.Analysis.Has(statement.Insert):
		s.last.forgetInsertID()
	}
	c.Done(0)
	s.last.unknown |= statement.ReadsDiagnostics
}

func (c *Command) recordDiagnostics(code uint16) {
	l, statements := &c.session.last, c.Analysis.Statements
	keeps := func(s statement.Statement) bool {
		return s.Kind == statement.ShowWarnings || s.Kind == statement.GetDiagnostics || s.Kind == statement.Diagnostics
	}
	switch command := c.Code(); {
	case command != wire.ComQuery && (command != wire.ComStmtExecute || c.prepared == nil) && command != wire.ComStmtPrepare:
		if code != 0 { // the server adds this error to the existing diagnostics area
			l.unknown |= statement.ReadsDiagnostics
			l.warnings, l.captured = l.warnings+1, false
		}
		if _, ok := protocol.StatementID(c.payload); ok {
			l.warnings, l.repeat = c.warnings, false
		}
	case len(statements) == 0 || !keeps(statements[len(statements)-1]):
		l.setDiagnostics(c.warnings, c.notices)
	default:
		if len(statements) > 1 || code != 0 {
			l.setDiagnostics(1, c.notices)
		}
		l.warnings, l.repeat = c.warnings, false
	}
}

// recordStatements is called when the response has ended. It updates the session state for the
// command's statements that could not be matched to an individual result.
func (c *Command) recordStatements(code uint16) {
	s, statements := c.session, c.Analysis.Statements
	s.rewriter = c.rewriter
	s.commands++
	if s.tracked {
		s.use(c.Analysis.Names...)
		s.use(statement.NameOf(c.Schema))
	}
	if code == 0 {
		s.lost.set(false, c.assigned...)
	} else if s.tracked {
		c.recordFailure()
	}
	if _, ok := s.settings.get("insert_id"); ok {
		s.trackers.markStale("insert_id")
	}
	if code != 0 && c.current() != statement.Compound {
		c.recordNext(failed)
		return
	}
	result := succeeded
	if code != 0 {
		result = uncertain
	}
	for c.recorded < len(statements) { // the results cannot be matched to individual statements, so record them all with one outcome
		c.settings, c.late = nil, true
		c.recordNext(result)
	}
}

// recordFailure records the names of the programs that an error may have interrupted.
func (c *Command) recordFailure() {
	s := c.session
	s.usage.failed.Add(c.Analysis.Names...)
	s.usage.failed.Add(statement.NameOf(c.Schema))
	for _, p := range s.prepared.byName {
		if p.settings != nil {
			s.usage.failed.Add(statement.NameOf(p.settings.schema))
		}
	}
}

// current returns the kind of the statement that the next result belongs to, or Compound if that
// statement is unknown.
func (c *Command) current() statement.Kind {
	if c.recorded == len(c.Analysis.Statements) {
		return statement.Compound
	}
	st := &c.Analysis.Statements[c.recorded]
	if st.Kind == statement.Execute {
		if p := c.session.prepared.byName[st.Name]; p != nil {
			return p.analysis.Kind()
		}
	}
	return st.Kind
}

func (c *Command) recordNext(result outcome) {
	s := c.session
	c.record(&c.Analysis.Statements[c.recorded], result, c.settings)
	c.recorded++
	if c.settings == nil || !s.trackers.settingsKnown() {
		c.settings = nil
	} else {
		c.settings = s.settings
	}
}

// hidden is the set of statement effects that leave the session in an unknown state.
const hidden = statement.SetsUserVariables | statement.SetsSystemVariables | statement.TakesLocks |
	statement.CreatesTemporaryTables | statement.PreparesStatements

// record updates the session state for one executed statement. The parameter "in" holds the default
// schema and system variables under which the statement ran, and is nil if they are unknown.
func (c *Command) record(st *statement.Statement, result outcome, in *settings) {
	s := c.session
	s.unknown |= st.Effects&hidden | s.held.apply(st, result, in)
	if st.Lock != nil {
		c.recordLock(st.Lock, result, in)
	}
	if st.Kind == statement.CreateTemporary && result != failed {
		s.temporaryNames.Add(statement.NameOf(st.Tables[0].Name))
	}
	s.definedProgram = s.definedProgram || st.Tokens.DefinesProgram()
	s.tx.apply(st, result)
	c.recordWork(st, result)
	s.split.snapshot.apply(st, result, s.tx.active())
	s.last.apply(st, result)
	for _, a := range s.assignedBy(st) {
		if result != succeeded {
			a = statement.Assignment{Name: a.Name}
		}
		if st.Kind == statement.Call {
			c.assignArgument(a, in)
			continue
		}
		var copied string
		if len(st.Variables) == 0 && !c.late { // otherwise the system variable may have changed since
			copied = s.copyOf(a.Variable)
		}
		s.user.assign(a, copied, in, s.settings)
	}
	switch {
	case st.Effects&statement.SetsRole != 0, st.Kind == statement.SetRole && result == uncertain:
		s.role.unknown = true
	case st.Kind == statement.SetRole && result == succeeded:
		s.role = role{argument: st.Name}
	case st.Kind == statement.Set:
		c.recordSet(st, result)
	case st.Schema != "" && result == succeeded && !s.tracked:
		s.schemaSelected(st.Schema)
	case st.Kind == statement.LockTables && result != failed && !s.tracked:
		s.held.flushed = true
	case st.LocksInstance && result != failed && !s.tracked:
		s.held.backup = true
	case st.Kind == statement.Prepare, st.Kind == statement.Deallocate:
		c.recordPrepare(st, result, in)
	case st.Kind == statement.Execute:
		if p := s.prepared.byName[st.Name]; p != nil && len(p.analysis.Statements) == 1 && !p.analysis.Has(statement.Execute) {
			c.record(&p.analysis.Statements[0], result, p.settings)
		}
	}
	if s.trackers.overridden {
		s.recordUntracked(st)
	}
}

// assignedBy returns the user variables that a statement may assign. Those after EXECUTE ... USING
// can be outputs only of a CALL.
func (s *Session) assignedBy(st *statement.Statement) []statement.Assignment {
	if st.Kind != statement.Execute {
		return st.Assigned
	}
	if p := s.prepared.byName[st.Name]; p != nil && p.text != "" {
		if kind := p.analysis.Kind(); kind == statement.Select || kind == statement.Insert || kind == statement.Update {
			return nil
		}
	}
	return st.Assigned
}

// recordUntracked updates the session state for a statement whose changes the server may not have
// reported, because the client had overridden the session trackers.
func (s *Session) recordUntracked(st *statement.Statement) {
	// The statement may be USE, which changes the default schema.
	if s.trackers.stale[trackSchema] && (st.Kind == statement.Show || st.Kind == statement.Compound) {
		s.trackers.staleSchema = true
	}
	switch st.Kind {
	case statement.Call, statement.Compound:
		if s.trackers.stale[trackVariables] || s.trackers.stale[trackTransaction] {
			s.trackers.failure = changedTrackers
		}
	case statement.LockTables:
		s.held.flushed = true
	case statement.Set:
		s.tx.changed = s.tx.changed || slices.ContainsFunc(st.Variables, isCharacteristic)
	default:
		s.tx.changed = s.tx.changed || s.tx.characteristics != ""
	}
}

func (c *Command) recordSet(st *statement.Statement, result outcome) {
	s, t := c.session, &c.session.trackers
	overrides := slices.ContainsFunc(st.Variables, isTrackerVariable)
	switch {
	case !s.tracked:
		s.settings = s.settings.withAssigned(st.Settings, result)
	case result != succeeded:
		if len(st.Variables) > 1 || result == uncertain {
			s.unknown |= statement.SetsSystemVariables
		}
		if overrides && result == uncertain {
			t.failure = changedTrackers
		}
	default:
		if t.overridden = t.overridden || overrides; t.overridden {
			t.markStale(st.Variables...)
		}
		s.recordCollation(st.Collation, !c.late)
		s.recordDatabaseCollation(st.Variables)
	}
}

// recordCollation records the connection collation that a statement has set (see
// Statement.Collation). The parameter "latest" is true if no further statement has run since then.
// If it is false, the collation may have changed again, so the proxy must read the collation from
// the server later.
func (s *Session) recordCollation(collation string, latest bool) {
	t := &s.trackers
	switch {
	case collation == "", collation == statement.ReportedCollation:
	case collation == statement.UnknownCollation, !latest, collation == statement.DefaultCollation && t.overridden:
		t.markStale("collation_connection")
	case collation == statement.DefaultCollation:
		s.settings = s.settings.with("character_set_connection", s.settings.connection)
		delete(t.stale, "collation_connection")
	default:
		s.settings = s.settings.withNames(collation)
		delete(t.stale, "collation_connection")
		delete(t.stale, "character_set_results")
	}
}

func (c *Command) recordPrepare(st *statement.Statement, result outcome, in *settings) {
	s := c.session
	switch {
	case result == succeeded && st.Kind == statement.Deallocate:
		s.prepared.define(st.Name, nil)
	case result == succeeded:
		p := &prepared{settings: in, show: c.preparedShow(st)}
		// Record the text of the prepared statement only if PREPARE gives it as a literal. If
		// PREPARE takes the text from a user variable, a stored program may have changed that
		// variable. In that case, the text must be read from the server later.
		if st.Source.Kind == sqltext.String && in != nil {
			p.text = in.preparedText(st.Source.Value)
		}
		if p.text == "" {
			p.likelyText = c.likelySource(st)
		}
		s.prepared.define(st.Name, p)
		if in == nil && !c.late {
			s.trackers.unsettled, s.trackers.unsettledIn = p, s.settings
		}
	case result == uncertain:
		s.prepared.define(st.Name, &prepared{existenceUnknown: true})
	case s.prepared.byName[st.Name] != nil: // a failed PREPARE may have removed the earlier statement with this name
		s.prepared.byName[st.Name].existenceUnknown = true
	}
}

// explainDenial returns the error for a statement that the server has denied; see
// systemschema.Explain.
func (c *Command) explainDenial(e *wire.Error) *wire.Error {
	text := c.Text
	if c.Code() == wire.ComStmtPrepare {
		text = string(c.payload[1:])
	} else if c.prepared != nil {
		text = c.prepared.text
	}
	return systemschema.Explain(e, sqltext.Tokenize(text, c.Mode), c.Schema)
}
