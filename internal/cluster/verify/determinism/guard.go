package determinism

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/applier"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy"
	"github.com/phxsql/phxsql/internal/proxy/programs"
	"github.com/phxsql/phxsql/internal/sql/charset"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// maxNotes limits how many SQL texts are remembered per session in case a later EXECUTE runs them
// as dynamic SQL, as after SET @s = 'ALTER TABLE ...'. At the limit, the oldest text is forgotten.
const maxNotes = 16

// plainVerbs lists the first keywords of statements that cannot execute DDL.
var plainVerbs = []string{"select", "insert", "update", "delete", "begin", "commit", "rollback", "start", "replace", "with", "show"}

// Checks implements proxy.Guard.
func (m *Master) Checks(recognized *sqltext.Script, session *proxy.GuardedSession) bool {
	return concerns(recognized) || m.needsZone(recognized, session) || m.concernsLaterSeries(recognized) ||
		m.needsExamination(recognized, m.index())
}

// concerns reports whether the text of a command needs a check in any session.
func concerns(recognized *sqltext.Script) bool {
	for i := range recognized.Statements {
		if needsCheck(&recognized.Statements[i]) {
			return true
		}
	}
	return recognized.Truncated
}

func needsCheck(s *sqltext.Statement) bool {
	text := s.Text()
	if !s.Verb.Is(plainVerbs...) {
		return s.Verb.Is("truncate", "optimize", "repair", "drop") ||
			containsAny(text, "alter", "call", "execute", "prepare", "create", "_increment", "serial", timeZone) || mentionsPinned(text)
	}
	// Even a statement without DDL may need a check: SELECT ... INTO @v can build the text of a prepared
	// statement, and an optimizer hint can set a variable.
	return (s.Verb.Is("select") && strings.Contains(text, "@") && mentionsNumbering(text)) ||
		(strings.Contains(text, "/*+") && (mentionsPinned(text) || containsAny(text, timeZone)))
}

// refuseUncertain refuses a command that may assign AUTO_INCREMENT values to existing rows, if its tokens
// depend on a change of sql_mode or the character set that cannot be followed.
func refuseUncertain(recognized *sqltext.Script) error {
	i := slices.IndexFunc(recognized.Statements, func(s sqltext.Statement) bool { return !s.Certain() })
	if i < 0 {
		return nil
	}
	s := &recognized.Statements[i]
	if !s.Verb.Is("alter") || !mentionsNumbering(recognized.Text[s.From:]) {
		return nil
	}
	return refusal("the escapes in this ALTER TABLE depend on an earlier statement of the query (hint: send it as a query of its own)")
}

// Admit implements proxy.Guard.
func (m *Master) Admit(ctx context.Context, c *proxy.GuardedCommand) (done func(), err error) {
	var s script
	if concerns(c.Script) {
		s = readScript(c.Script)
	}
	for _, a := range s.assigned { // ignore DEFAULT, which is the global value
		c.Session.Watched = c.Session.Watched || slices.ContainsFunc(a.values, func(v string) bool { return v != "default" })
	}
	if s.single && len(s.dynamic) == 1 && s.dynamic[0].variable != "" && c.Query != nil {
		s.dynamic[0].text = m.userVariable(ctx, c.Connection, s.dynamic[0].variable)
	}
	if s.quotesNumbering {
		notes := c.Session.Notes
		c.Session.Notes = append(notes[max(0, len(notes)+1-maxNotes):], c.Script.Text)
	}
	noteDefinitions(c.Session, s.quotedDDL, s.quotedCalls)
	if s.executes {
		s.expressions = append(s.expressions, expressionsOf(c.Session.Definitions...)...)
	}
	// Record the command's PREPARE statements only on return. The checks below need the session's
	// prepared statements as they were before this command.
	defer func() { notePrepared(c.Session, s, s.single && c.Query != nil && err == nil) }()
	if c.Query == nil {
		m.watchForwarded(c)
		return nil, nil
	}
	if c.Session.Watched && c.Executes {
		procedures, err := m.called(ctx, c.Session, s)
		if err != nil {
			return nil, refusal(err.Error())
		}
		for _, p := range procedures {
			s.expressions = append(s.expressions, expressionsOf(definitionsIn(p.Text)...)...)
		}
	}
	untrack, err := m.admitPinned(ctx, c, s)
	var steps []programs.Step
	if err == nil {
		var ended func()
		steps, ended, err = m.examine(ctx, c)
		untrack = both(untrack, ended)
	}
	if err == nil && c.Executes {
		done, err = m.admitExecution(ctx, c, s, steps)
	}
	if err != nil {
		if untrack != nil {
			untrack()
		}
		return nil, err
	}
	if c.Executes {
		done = both(done, m.readAhead(ctx, c, s))
		done = both(done, m.noteZoneCommand(ctx, c, s))
	}
	return both(untrack, done), nil
}

// both returns a function that calls two functions. Each of the three can be nil.
func both(first, second func()) func() {
	switch {
	case first == nil:
		return second
	case second == nil:
		return first
	}
	return func() {
		first()
		second()
	}
}

// noteDefinitions remembers the quoted DDL and the quoted calls of a command; see script.
func noteDefinitions(session *proxy.GuardedSession, texts, calls []string) {
	const limit = 4 * maxNotes
	for _, name := range calls {
		texts = append(texts, "CALL "+sqltext.Name(name))
	}
	for _, text := range texts {
		known := slices.DeleteFunc(session.Definitions, func(other string) bool { return other == text })
		session.Definitions = append(known[max(0, len(known)+1-limit):], text)
	}
}

func (m *Master) admitExecution(ctx context.Context, c *proxy.GuardedCommand, s script, steps []programs.Step) (done func(), err error) {
	if err := refuseUncertain(c.Script); err != nil {
		return nil, err
	}
	if err := m.admitForLaterSeries(ctx, c, s); err != nil {
		return nil, err
	}
	if err := m.noteSchema(ctx, c, s); err != nil {
		return nil, refusal(err.Error())
	}
	if done, err := m.admitXA(ctx, c, steps); done != nil || err != nil {
		return done, err
	}
	hidden, err := m.hiddenTexts(ctx, c, s)
	if err != nil {
		return nil, refusal(err.Error())
	}
	endWatch := func() {}
	if len(s.numbered) > 0 || len(hidden) > 0 {
		if endWatch, err = m.startWatch(ctx, c, s, hidden); err != nil {
			return nil, err
		}
	} else if !s.definesProcedure {
		return nil, nil
	}
	return func() {
		endWatch()
		if s.definesProcedure {
			m.forgetProcedures()
		}
	}, nil
}

func refusal(message string) *wire.Error {
	return &wire.Error{Code: wire.CodeNotSupported, State: "42000", Message: "phxsql: " + message}
}

// noteSchema records the default schema at a PREPARE whose text may assign AUTO_INCREMENT values. The
// statement keeps that schema if the session selects another one before EXECUTE.
func (m *Master) noteSchema(ctx context.Context, c *proxy.GuardedCommand, s script) error {
	if len(c.Session.Notes) == 0 || !slices.ContainsFunc(s.dynamic, func(d dynamicStatement) bool { return d.prepares }) {
		return nil
	}
	schema, _, err := m.o.Server.Activity(ctx, c.Connection)
	if known := c.Session.Schemas; err == nil && !slices.Contains(known, schema) {
		c.Session.Schemas = append(known[max(0, len(known)+1-maxSchemas):], schema)
	}
	return err
}

// maxSchemas limits GuardedSession.Schemas. At the limit, the oldest schema is forgotten.
const maxSchemas = 4

// hiddenText is SQL text that EXECUTE or CALL could run indirectly, and that may contain an ALTER
// TABLE that assigns AUTO_INCREMENT values. Examples are a string literal and the body of a stored
// procedure.
type hiddenText struct{ schema, text string }

func (m *Master) hiddenTexts(ctx context.Context, c *proxy.GuardedCommand, s script) (texts []hiddenText, err error) {
	called, err := m.called(ctx, c.Session, s)
	alters := slices.ContainsFunc(called, func(p procedure) bool { return p.alters })
	numbers := slices.ContainsFunc(called, func(p procedure) bool { return p.numbers })
	dynamic := runsDynamicSQL(called)
	for _, text := range c.Session.Notes {
		if !s.executes && (!dynamic || (!alters && !containsAny(text, "alter"))) {
			continue
		}
		texts = append(texts, hiddenText{text: text})
		for _, schema := range c.Session.Schemas {
			texts = append(texts, hiddenText{schema, text})
		}
	}
	if len(s.calls) > 0 && (s.quotesNumbering || (s.definesProcedure && mentionsNumbering(c.Script.Text))) {
		texts = append(texts, hiddenText{text: c.Script.Text})
	}
	// Dynamic SQL can combine the parts of an ALTER TABLE from several texts, and runs in its procedure's schema.
	combines := dynamic && (len(texts) > 0 || (alters && numbers))
	fragments := slices.Clone(texts)
	for _, p := range called {
		if (p.alters && p.numbers) || (combines && (p.alters || p.numbers)) {
			texts = append(texts, hiddenText{p.Schema, p.Text})
			fragments = append(fragments, hiddenText{text: p.Text})
		}
	}
	for _, p := range called {
		for i := 0; combines && p.dynamic && i < len(fragments); i++ {
			texts = append(texts, hiddenText{p.Schema, fragments[i].text})
		}
	}
	return texts, err
}

// startWatch starts to monitor a command whose ALTER TABLE may assign AUTO_INCREMENT values to
// existing rows. The monitor (see watch) locks the tables that the command may alter, so that the
// ALTER TABLE cannot commit undetected. startWatch returns once it has requested the locks on the
// tables that already exist.
func (m *Master) startWatch(ctx context.Context, c *proxy.GuardedCommand, s script, hidden []hiddenText) (done func(), err error) {
	w := &watch{m: m, connection: c.Connection, holds: map[table.Name]*sqladmin.TableHold{}, created: make(chan newTable), prepared: map[string]bool{}}
	w.modes, w.single = s.modes, s.single && len(hidden) == 0
	if err := m.findTables(ctx, w, s, hidden); err != nil {
		return nil, refusal(err.Error())
	}
	if rows, err := c.Query("SELECT 1 FROM DUAL WHERE @@insert_id <> 0 LIMIT 1"); err != nil {
		return nil, err
	} else if rows > 0 || s.setsInsertID {
		return nil, refusal("followers cannot number rows from insert_id, which MySQL does not log; " +
			"use the table option AUTO_INCREMENT in a new session instead")
	}
	if s.numbersFirst {
		if err := m.admitNumbering(ctx, c, w, s); err != nil {
			return nil, err
		}
	}
	// If the command may run ALTER TABLE indirectly, through EXECUTE or CALL, set
	// innodb_parallel_read_threads to 1. A parallel table rebuild would number the rows in an
	// unpredictable order. ALGORITHM=COPY would prevent that too, but the proxy cannot add the
	// clause to a statement that is run indirectly. The previous value is not restored afterward,
	// because another SET statement would reset the command's ROW_COUNT() and warnings.
	if len(hidden) > 0 {
		if _, err := c.Query("SET SESSION " + applier.ReadThreads + " = 1"); err != nil {
			return nil, err
		}
	}
	if err := w.hold(ctx); err != nil {
		w.close()
		return nil, refusal(err.Error())
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.watches[c.Connection] = w
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		defer w.close()
		w.run(ctx)
	}()
	return func() {
		cancel()
		m.mu.Lock()
		defer m.mu.Unlock()
		if m.watches[c.Connection] == w {
			delete(m.watches, c.Connection)
		}
	}, nil
}

// findTables lists in w.wanted the tables that must be locked while a command that may assign
// AUTO_INCREMENT values runs. These are the tables that the command names. If the command could
// also alter other tables, for example through a stored procedure, findTables also adds tables that
// have no key. It takes them from the session's default schema and from the schemas of the called
// procedures.
func (m *Master) findTables(ctx context.Context, w *watch, s script, hidden []hiddenText) error {
	current, _, err := m.o.Server.Activity(ctx, w.connection)
	if err != nil {
		return err
	}
	var names []table.Name
	for _, n := range s.numbered {
		names = append(names, table.Name{Schema: cmp.Or(n.Schema, current), Name: n.Table})
		w.anyTable = w.anyTable || !charset.IsASCII(n.Table) // a non-ASCII name is unreliable, because it is in the client's character set
	}
	schemas := []string{current}
	for _, h := range hidden {
		schema := cmp.Or(h.schema, current)
		for _, t := range alteredTables(h.text) {
			names = append(names, table.Name{Schema: cmp.Or(t.Schema, schema), Name: t.Name})
		}
		w.anyTable = true
		if !slices.Contains(schemas, schema) {
			schemas = append(schemas, schema)
		}
	}
	for _, schema := range schemas {
		if w.anyTable {
			keyless, err := m.o.Server.KeylessIn(ctx, schema, maxHeld/2)
			names = append(names, keyless...)
			if err != nil {
				return err
			}
		}
	}
	for _, t := range names {
		if t, err = m.o.Server.StoredName(ctx, t); err != nil {
			return err
		}
		if !slices.Contains(w.wanted, t) {
			w.wanted = append(w.wanted, t)
		}
	}
	return nil
}

// admitNumbering checks a command whose first DDL assigns AUTO_INCREMENT values. Followers may need
// the table's row order or counter to assign the same values. The statement is refused if it is
// already clear that the order or the counter cannot be logged.
func (m *Master) admitNumbering(ctx context.Context, c *proxy.GuardedCommand, w *watch, s script) error {
	server, t := m.o.Server, w.wanted[0]
	n := s.numbered[0]
	layout, err := server.Layout(ctx, t)
	order, counter := needs(n, layout)
	var locks sqladmin.TableLocks
	if err == nil && (order || counter) {
		locks, err = server.TableLocks(ctx, t, c.Connection)
	}
	var obstacle string
	switch {
	case err != nil:
		return refusal(err.Error())
	case !order && !counter:
		return nil
	case s.locks == takesLocks || (locks.Locked && s.locks == keepsLocks):
		obstacle = "the session has locked the table; run UNLOCK TABLES first"
	case order && layout.DocumentID:
		obstacle = errDocumentID.Error()
	default:
		return nil
	}
	if rows, err := c.ReadTable("SELECT 1 FROM " + t.Quoted() + " LIMIT 1"); err == nil && rows == 0 {
		w.setPrepared(t, s.single) // in a script, an earlier statement may insert rows
		return nil
	}
	return refusal(fmt.Sprintf("followers cannot number the rows of %v as the master does: %s", t, obstacle))
}
