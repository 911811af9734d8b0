package determinism

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy"
	"github.com/phxsql/phxsql/internal/proxy/programs"
	"github.com/phxsql/phxsql/internal/sql/charset"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

// This file applies the rules for rows to everything that a command may run; see
// programs.Index.Expand.
//
// Most commands need no query for that. A first pass assumes the worst about the session: any
// default schema, any values of the variables, and a transaction that has written to any table.
// Only if that pass finds something is the session read, for a second pass that decides.

// errNeedsSession ends the first pass.
var errNeedsSession = errors.New("the result depends on the session")

const allTraits = programs.Defines | programs.Executes | programs.SetsVariables | programs.SearchesRows

// examination is one pass over what a command or an event may run.
type examination struct {
	m   *Master
	ctx context.Context
	// c is nil for an event that is about to run. Nothing can refuse it, so its hazards become doubts.
	c *proxy.GuardedCommand
	// informed is set in the second pass, in which the following fields are known.
	informed bool
	schema   string
	session  variables // in lowercase
	written  []table.Name

	doubts     doubts
	changeZone bool              // the zone may change within a transaction
	trustsHint bool              // see flow.statement
	global     variables         // read on first use
	zones      map[string]string // only for events; see eventFindings
	// changes counts the statements that change each table, by its name in lowercase.
	changes map[string]int
}

// hazard reports that followers would not reproduce what a statement does to a table.
func (x *examination) hazard(s *programs.Statement, name table.Name, reason string) error {
	switch {
	case x.c == nil:
		x.doubts.add(name)
		return nil
	case !x.informed:
		return errNeedsSession
	case s != nil && s.Program != nil:
		reason = "in the " + s.Program.String() + ", " + reason
	}
	return refusal(reason)
}

// inUTF8 returns a command's script with its names as the data dictionary has them.
func inUTF8(c *proxy.GuardedCommand) *sqltext.Script {
	mode := c.Script.Statements[0].Mode()
	if c.Charset == nil || mode.Encoding == sqltext.UTF8 || charset.IsASCII(c.Script.Text) {
		return c.Script
	}
	text, _ := c.Charset.Decode(c.Script.Text) // only a literal can have bytes that are no characters
	mode.Encoding = sqltext.UTF8
	return rewrite.ScriptOf(text, mode)
}

// UsePrograms sets the catalog of stored programs. Call it before the first command.
func (m *Master) UsePrograms(c *programs.Catalog) { m.programs = c }

// index returns the code of the stored programs.
func (m *Master) index() *programs.Index {
	if m.programs == nil {
		return noPrograms
	}
	return m.programs.Index()
}

var noPrograms = programs.NewIndex()

// needsExamination reports whether examine has anything to do for a command. It runs no query, and
// is false for ordinary statements and calls once their tables and programs are cached.
func (m *Master) needsExamination(script *sqltext.Script, index *programs.Index) bool {
	for key, traits := range index.Invoked(script, allTraits) {
		if harmless, _ := lookup(&m.tables, &m.tables.harmless, programKey{index, key}); traits != programs.SearchesRows || !harmless {
			return true
		}
	}
	for i := range script.Statements {
		s := &script.Statements[i]
		for name := range searchedTables(s) {
			if !m.knownToHaveKey(name) {
				return true
			}
		}
		switch text := s.Text(); {
		case s.Verb.Is("execute"), s.Verb.Is("call") && index.Incomplete, programs.HasHint(text):
			return true
		case s.Verb.Is("set") && containsAny(text, timeZone), s.Verb.Is("create", "alter") && containsAny(text, "event"):
			return true
		}
	}
	return false
}

// searchedTables returns the names of the tables that an UPDATE or DELETE may change.
func searchedTables(s *sqltext.Statement) iter.Seq[string] {
	return func(yield func(string) bool) {
		if !s.Verb.Is("update", "delete", "with") {
			return
		}
		if name, ok := syntax.SoleTarget(s); ok {
			yield(name)
			return
		}
		if s.Verb.Is("with") && !hasWriteVerb(s) { // a query is not parsed
			return
		}
		for _, t := range syntax.Of(s).MayChange() {
			if !yield(t.Name.Name) {
				return
			}
		}
	}
}

func hasWriteVerb(s *sqltext.Statement) bool {
	for t := range s.All() {
		if t.Is("update", "delete") {
			return true
		}
	}
	return false
}

// examine applies the rules for rows to a command. It returns the statements that the command may
// run, or nil if it did not have to find them. The result done is nil, or must be called when the
// command has ended.
func (m *Master) examine(ctx context.Context, c *proxy.GuardedCommand) (steps []programs.Step, done func(), err error) {
	index := m.index()
	if !m.needsExamination(c.Script, index) {
		return nil, nil, nil
	}
	if index.Incomplete && slices.ContainsFunc(c.Script.Statements, func(s sqltext.Statement) bool { return s.Verb.Is("call", "execute") }) {
		index = m.programs.Refresh(ctx)
	}
	x := &examination{m: m, ctx: ctx, c: c}
	if steps, err = x.run(index); errors.Is(err, errNeedsSession) {
		steps, err = x.decide(index)
	}
	if err == nil {
		err = m.noteHarmless(ctx, c, index)
	}
	if _, refused := errors.AsType[*wire.Error](err); err != nil && !refused {
		err = refusal("examine the statement: " + err.Error())
	}
	if err != nil || !c.Executes {
		return nil, nil, err
	}
	if x.changeZone || x.trustsHint {
		m.noteZoneChange(c.Connection, !x.trustsHint)
	}
	return steps, m.noteDoubts(ctx, c.Connection, x.doubts), nil
}

// decide runs the second pass.
func (x *examination) decide(index *programs.Index) (steps []programs.Step, err error) {
	x.informed, x.global = true, nil
	if x.schema, _, err = x.m.o.Server.Activity(x.ctx, x.c.Connection); err != nil {
		return nil, err
	}
	steps, err = x.run(index)
	if _, refused := errors.AsType[*wire.Error](err); refused && x.m.programs != nil {
		if current := x.m.programs.Refresh(x.ctx); current != index { // the reason may be a program that has been replaced
			return x.run(current)
		}
	}
	return steps, err
}

func (x *examination) run(index *programs.Index) ([]programs.Step, error) {
	x.doubts = doubts{}
	x.changeZone, x.trustsHint = false, false
	session := programs.Session{Schema: x.schema, Prepared: func(name string) string { return x.c.Session.Named[name] }}
	session.Variable = func(name string) string { return x.m.userVariable(x.ctx, x.c.Connection, name) }
	steps := index.Expand(inUTF8(x.c), session)
	x.c.Session.Watched = x.c.Session.Watched || setsPinned(steps)
	return steps, x.judge(steps)
}

func (x *examination) judge(steps []programs.Step) error {
	if err := x.followVariables(steps); err != nil || (x.c != nil && !x.c.Executes) {
		return err
	}
	x.changes = map[string]int{}
	for s := range programs.Statements(steps) {
		for _, change := range s.Changes {
			x.changes[strings.ToLower(change.Table.Name)]++
		}
	}
	for s := range programs.Statements(steps) {
		if err := x.checkJoin(s); err != nil {
			return err
		}
		if err := x.checkKeylessJSON(s); err != nil {
			return err
		}
	}
	return nil
}

// userVariable returns a session's user variable, or "" if it cannot be read.
func (m *Master) userVariable(ctx context.Context, connection uint32, name string) string {
	text, _ := sqladmin.SessionsOf(m.o.Server.DB()).UserVariable(ctx, connection, name)
	return text
}

// watchForwarded updates the state of a session whose command another member executes.
func (m *Master) watchForwarded(c *proxy.GuardedCommand) {
	index := m.index()
	expands := slices.ContainsFunc(c.Script.Statements, func(s sqltext.Statement) bool { return s.Verb.Is("execute") })
	for range index.Invoked(c.Script, programs.SetsVariables|programs.Executes) {
		expands = true
		break
	}
	if expands && !c.Session.Watched {
		c.Session.Watched = setsPinned(index.Expand(c.Script, programs.Session{Prepared: func(name string) string { return c.Session.Named[name] }}))
	}
}

// setsPinned reports whether a program or a prepared statement may leave the session with a
// non-global value of a pinned variable. One that restores the variable can fail before it does so.
func setsPinned(steps []programs.Step) bool {
	for s := range programs.Statements(steps) {
		for _, a := range s.Assignments {
			if s.Indirect() && variableOf(a.Target) > zone && !a.Value.Is(0, "default") {
				return true
			}
		}
	}
	return false
}

// checkJoin applies rowsafety.Session.CheckJoins. The proxy has done so for the client's own
// statements.
func (x *examination) checkJoin(s *programs.Statement) error {
	if !s.Joins || !s.Indirect() || x.c == nil {
		return nil
	}
	schema := cmp.Or(s.Schema, x.schema)
	if schema == "" && !x.informed {
		return errNeedsSession
	}
	reason, err := x.m.unsafeJoin(x.ctx, s, schema)
	if reason == "" {
		return err
	}
	return x.hazard(s, table.Name{}, reason)
}

func (m *Master) unsafeJoin(ctx context.Context, s *programs.Statement, schema string) (reason string, err error) {
	const maxKey = 16 << 10
	check := func() (string, error) {
		reason, err := m.dictionary(ctx, schema, s.Mode).CheckJoins(syntax.Parse(s.Tokens))
		if wire.IsServerError(err) { // the statement fails too, or uses a temporary table
			err = nil
		}
		return reason, err
	}
	if s.Prepared || len(s.Text) > maxKey { // such texts can have values, so that they would fill the cache
		return check()
	}
	return cached(ctx, m, &m.tables.joins, joinKey{schema, strings.Clone(s.Text)}, check)
}

// noteHarmless finds out which of a command's programs need no examination until the next DDL.
func (m *Master) noteHarmless(ctx context.Context, c *proxy.GuardedCommand, index *programs.Index) error {
	for key, traits := range index.Invoked(c.Script, allTraits) {
		if traits != programs.SearchesRows || !c.Executes {
			continue
		}
		_, err := cached(ctx, m, &m.tables.harmless, programKey{index, key}, func() (bool, error) {
			for _, s := range index.Reachable(key) {
				if harmless, err := m.isHarmless(ctx, &s); !harmless || err != nil {
					return false, err
				}
			}
			return true, nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// isHarmless reports whether checkJoin and checkKeylessJSON would find nothing in a statement,
// whatever the rows.
func (m *Master) isHarmless(ctx context.Context, s *programs.Statement) (bool, error) {
	for _, change := range s.Changes {
		if change.Event == "insert" {
			continue
		}
		if keyless, err := m.mayBeKeyless(ctx, change.Table.Name); keyless || err != nil {
			return false, err
		}
	}
	if !s.Joins {
		return true, nil
	}
	reason, err := m.unsafeJoin(ctx, s, s.Schema)
	return reason == "" && s.Schema != "", err
}
