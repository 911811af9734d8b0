package determinism

import (
	"cmp"
	"iter"
	"regexp"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

// containsAny reports whether a text contains any of the words, ignoring case. The words must be in
// lowercase.
func containsAny(text string, words ...string) bool {
	lower := strings.ToLower(text)
	return slices.ContainsFunc(words, func(w string) bool { return strings.Contains(lower, w) })
}

func mentionsNumbering(text string) bool {
	return containsAny(text, "auto_increment", "serial")
}

// script summarizes the text of a command, which can hold several statements.
type script struct {
	numbered         []rewrite.Numbering // the statements that assign AUTO_INCREMENT values; table names are qualified with the schema of any earlier USE
	modes            []sqltext.Mode      // the modes in which those statements are read
	numbersFirst     bool                // numbered[0] is the first DDL of the command
	locks            lockChange          // what the statements before the first DDL do with LOCK TABLES
	single           bool                // the command is a single statement
	onlySets         bool                // all statements are SET statements without a subquery
	executes         bool                // the command contains an EXECUTE
	dynamic          []dynamicStatement  // the PREPARE and EXECUTE statements outside stored programs
	calls            []string            // names of the called procedures, in lowercase
	definesProcedure bool
	setsInsertID     bool
	logsVariables    bool                  // the tail needs the session's variables for a statement
	queries          bool                  // a statement may run a function or a trigger
	indexes          bool                  // the command defines an index
	zone             string                // the time zone that the command sets, in lowercase
	quotesNumbering  bool                  // a string literal may become part of a statement that assigns AUTO_INCREMENT values
	assigned         map[string]assignment // the pinned variables that the command sets
	quotedDDL        []string              // string literals with DDL whose expressions depend on a pinned variable
	quotedCalls      []string              // names of the procedures that string literals call, in lowercase
	expressions      []sqltext.Tokens      // expressions defined for stored generated columns, indexes or constraints
}

// lockChange is the effect of statements on a session's LOCK TABLES.
type lockChange uint8

const (
	keepsLocks lockChange = iota
	takesLocks
	releasesLocks
)

// after returns the effect with one more statement.
func (l lockChange) after(t sqltext.Tokens) lockChange {
	switch {
	case t.Is(0, "lock") && t.Is(1, "table", "tables"):
		return takesLocks
	case t.Is(0, "unlock") && t.Is(1, "table", "tables"), t.Is(0, "begin"), t.Match(0, "start", "transaction"):
		return releasesLocks
	}
	return l
}

var setVar = regexp.MustCompile(`set_var\s*\(\s*(\w+)\s*=\s*['"]?([\w-]*)`)

// stored recognizes a text whose mode is unknown, such as the body of a procedure or a string literal that
// may be executed.
func stored(text string) *sqltext.Script { return rewrite.ScriptOf(text, storedMode(text)) }

// storedMode chooses ANSI_QUOTES, so that "text" can be a name; searches for dynamic SQL also look inside
// such names. A backslash before a double quote shows that the text has strings in double quotes instead.
func storedMode(text string) sqltext.Mode {
	return sqltext.Mode{ANSIQuotes: !strings.Contains(text, `\"`)}
}

// storedOutline is like stored, but returns one outline for the whole text.
func storedOutline(text string) *syntax.Statement { return syntax.ParseWhole(text, storedMode(text)) }

// maxQuoting limits how deeply statements are followed into the strings of other statements. Deeper
// ones are treated like dynamic SQL that is read from a table, which only the log reveals.
const maxQuoting = 16

// withQuoted returns a statement, and the outlines of those of its strings that a function selects.
// It searches them in turn, because dynamic SQL may execute them.
func withQuoted(s *syntax.Statement, selected func(text string) bool) iter.Seq[*syntax.Statement] {
	return func(yield func(*syntax.Statement) bool) {
		level := []*syntax.Statement{s}
		for depth := 0; depth <= maxQuoting && len(level) > 0; depth++ {
			var next []*syntax.Statement
			for _, s := range level {
				if !yield(s) {
					return
				}
				for _, k := range s.Tokens {
					if isQuoted(k) && selected(k.Value()) {
						next = append(next, storedOutline(k.Value()))
					}
				}
			}
			level = next
		}
	}
}

// simpleStatements returns the statements of a text that have no nested ones. If the text cannot be
// read, each part between semicolons counts from its first verb of DDL or GRANT on.
func simpleStatements(text *syntax.Statement) (list []sqltext.Tokens) {
	if text.Unknown {
		for _, part := range text.Tokens.Parts() {
			list = append(list, part.From(part.Find(0, "create", "alter", "grant", "rename")))
		}
		return list
	}
	for s := range text.All() {
		if len(s.Branches) == 0 {
			list = append(list, s.Tokens)
		}
	}
	return list
}

func readScript(recognized *sqltext.Script) script {
	var s script
	var schema string
	var nested []string // the procedures that the command's own definitions call
	text := recognized.Text
	statements := partsOf(recognized)
	s.single = len(statements) == 1
	s.onlySets = true
	if strings.Contains(text, "/*+") {
		for _, hint := range setVar.FindAllStringSubmatch(strings.ToLower(text), -1) {
			if hint[1] != timeZone {
				s.assign(hint[1], hint[2], s.single)
			}
		}
	}
	tokens := 0
	unchanged := true // no earlier statement can have changed a definition
	for _, part := range statements {
		t, inProgram := part.Tokens, part.inProgram
		s.onlySets = s.onlySets && t.Is(0, "set") && t.Find(0, "(") < 0
		d := ddl.Parse(t)
		s.logsVariables = s.logsVariables || (!inProgram && logsVariables(d))
		tokens += len(t)
		s.queries = s.queries || (!inProgram && mayRunProgram(d, part))
		switch {
		case t.DefinesProgram():
			s.definesProcedure = s.definesProcedure || d.Kind == ddl.Procedure
			nested = append(nested, calledIn(part.outline())...)
		case t.Is(0, "use"):
			schema = t.At(1).Value()
		case t.Is(0, "execute"):
			s.executes = true
		case t.Is(0, "call") && !inProgram:
			s.calls = append(s.calls, calledIn(part.outline())...)
		case t.Is(0, "set"):
			s.readSet(t, s.onlySets)
		case d.Is(ddl.Create, ddl.Table, ddl.Index) && !d.Temporary, d.Is(ddl.Alter, ddl.Table):
			s.expressions, s.indexes = append(s.expressions, storedExpressions(t)...), s.indexes || definesIndex(t)
			if n, ok := rewrite.NumberingOf(statementText(t), part.mode); ok {
				s.modes = append(s.modes, part.mode)
				n.Schema = cmp.Or(n.Schema, schema)
				s.numbered = append(s.numbered, n)
				s.numbersFirst = s.numbersFirst || unchanged
			}
		}
		unchanged = unchanged && !t.Is(0, "create", "alter", "drop", "rename", "truncate", "call", "execute")
		if unchanged {
			s.locks = s.locks.after(t)
		}
		if !inProgram && t.Is(0, "prepare", "execute") {
			s.dynamic = append(s.dynamic, readDynamic(t))
		}
		if !inProgram && t.Is(0, "set", "prepare") {
			s.quotedDDL = append(s.quotedDDL, quotedDDL(t)...)
			s.quotedCalls = append(s.quotedCalls, calledIn(&syntax.Statement{Tokens: t})...) // only its strings can call a procedure
		}
		s.quotesNumbering = s.quotesNumbering || (!inProgram && t.Is(0, "set", "prepare", "select", "call") &&
			slices.ContainsFunc(t, func(k sqltext.Token) bool { return isQuoted(k) && mentionsNumbering(k.Text) }))
	}
	s.queries = s.queries || tokens >= maxTokens/2 // partsOf may have omitted tokens
	if len(s.calls) > 0 {
		s.calls = append(s.calls, nested...)
	}
	return s
}

// mayRunProgram reports whether a statement may run a function or a trigger. Of DDL, only CREATE TABLE
// with a query can.
func mayRunProgram(d ddl.Statement, p part) bool {
	if d.Verb == ddl.NotDDL || d.Unknown {
		return !p.Is(0, "use")
	}
	return d.Is(ddl.Create, ddl.Table) && (p.outline().Source != nil || p.outline().Unknown)
}

// quotedDDL finds DDL that a statement may run as dynamic SQL. It returns the string literals that
// contain CREATE or ALTER with an expression that depends on a pinned variable (a session variable
// that the binary log does not record).
func quotedDDL(t sqltext.Tokens) (texts []string) {
	for _, k := range t {
		if isQuoted(k) && mayDepend(k.Text) && containsAny(k.Text, "create", "alter") && slices.Contains(affectedBy(k.Value())[:], true) {
			texts = append(texts, k.Value())
		}
	}
	return texts
}

// expressionsOf returns the expressions that SQL texts define for stored generated columns, indexes
// and constraints.
func expressionsOf(texts ...string) (expressions []sqltext.Tokens) {
	for _, text := range texts {
		expressions = append(expressions, readScript(stored(text)).expressions...)
	}
	return expressions
}

// definitionsIn returns the DDL statements in the body of a procedure, and in its string literals.
func definitionsIn(body string) (texts []string) {
	outline := storedOutline(body)
	for _, t := range simpleStatements(outline) {
		if t.Is(0, "create", "alter") {
			texts = append(texts, statementText(t))
		}
	}
	return append(texts, quotedDDL(outline.Tokens)...)
}

// maxTokens limits the number of tokens that are kept from an SQL text. Beyond the limit, only the
// first keyword of each statement is kept.
const maxTokens = 1 << 18

// part is a statement, or the piece of a stored program's definition between two semicolons.
type part struct {
	sqltext.Tokens
	mode      sqltext.Mode
	inProgram bool
	whole     *sqltext.Statement // set for a statement, and for the first piece of a definition
}

// outline returns the outline of the statement that the part begins.
func (p part) outline() *syntax.Statement {
	if p.whole == nil {
		return syntax.Parse(p.Tokens)
	}
	return syntax.Of(p.whole)
}

// partsOf returns the parts of a script. To save memory, it keeps only the first keyword of a DML
// statement (INSERT, REPLACE, UPDATE or DELETE). It also keeps only the first of several consecutive DML
// statements. The first two statements of the script are never omitted.
func partsOf(recognized *sqltext.Script) (parts []part) {
	kept := 0
	for i := range recognized.Statements {
		s := &recognized.Statements[i]
		t := sqltext.Tokens{s.Verb}
		if !changesRows(t) {
			t = s.Head(max(maxTokens-kept, 1))
		} else if len(parts) >= 2 && changesRows(parts[len(parts)-1].Tokens) {
			continue
		}
		kept += len(t)
		defines := t.DefinesProgram()
		whole := s
		for _, piece := range t.Parts() {
			parts = append(parts, part{Tokens: piece, mode: s.Mode(), inProgram: defines, whole: whole})
			whole = nil
		}
	}
	return parts
}

func changesRows(t sqltext.Tokens) bool { return t.Is(0, "insert", "replace", "update", "delete") }

// statementText joins tokens into text, without comments or the markers of executable comments.
func statementText(t sqltext.Tokens) string {
	var b strings.Builder
	for _, k := range t {
		b.WriteString(k.Text + " ")
	}
	return b.String()
}

func isQuoted(t sqltext.Token) bool {
	return t.Kind == sqltext.String || (t.Kind == sqltext.Quoted && t.Text[0] == '"')
}

// readSet records the assignments of a SET statement. The parameter first is true if the
// assignments take effect before the command can open a table, that is, if this statement and all
// earlier ones are SET statements without a subquery.
func (s *script) readSet(t sqltext.Tokens, first bool) {
	first = first && !containsAny(statementText(t), "global", "persist") // a scope can also apply to the assignments that follow it
	for _, a := range t.From(1).Split(",") {
		at := a.Find(0, "=", ":=")
		if !a.Is(0, "@", "global", "persist") {
			value := a.At(at + 1).Lower()
			if len(a) > at+2 { // the value of an expression is unknown, and its text never equals the global value
				value = strings.ToLower(statementText(a.From(at + 1)))
			}
			s.assign(a.At(at-1).Lower(), value, first)
		}
	}
}

// assign records that the command assigns a value to a session variable. The parameter first is
// true if the assignment takes effect before the command can open a table.
func (s *script) assign(name, value string, first bool) {
	if name == timeZone {
		s.zone = value
	}
	s.setsInsertID = s.setsInsertID || name == "insert_id"
	if !slices.ContainsFunc(pinned[:], func(p table.PinnedVariable) bool { return p.Name == name }) {
		return
	}
	if s.assigned == nil {
		s.assigned = map[string]assignment{}
	}
	a := s.assigned[name]
	s.assigned[name] = assignment{values: append(a.values, value), first: a.first || first}
}

// definesIndex reports whether a statement defines an index or a CHECK constraint. Indexes and
// CHECK constraints make followers compute the values of virtual columns.
func definesIndex(t sqltext.Tokens) bool {
	for i := range t {
		if t.Is(i, "index", "unique", "key", "check") && !t.Is(i-1, "primary", "drop") {
			return true
		}
	}
	return false
}

// storedExpressions returns the clauses of a DDL statement that define a stored generated column, a
// functional index or a CHECK constraint. If the statement defines any index or constraint, virtual
// generated columns are included too.
func storedExpressions(t sqltext.Tokens) (list []sqltext.Tokens) {
	indexes := definesIndex(t)
	for i := 0; i < len(t); i++ {
		open := i + 1
		switch {
		case t.Is(i, "index", "key", "unique", "check"):
			if open = t.Find(i, "(", ",", ")"); open < 0 {
				return list
			}
		case !t.Match(i, "as", "(") || t.Is(i+2, "select"):
			continue
		}
		end := t.SkipParentheses(open)
		if end > open && (!t.Is(i, "as") || indexes || t.Is(end, "stored")) {
			list = append(list, t[open:end])
		}
		i = end - 1 // each token is read only once
	}
	return list
}

// alteredTables returns the tables that a text may alter, also in dynamic SQL.
func alteredTables(text string) (names []table.Name) {
	for s := range withQuoted(storedOutline(text), func(text string) bool { return containsAny(text, "alter") }) {
		for _, t := range simpleStatements(s) {
			if d := ddl.Parse(t); d.Is(ddl.Alter, ddl.Table) && len(d.Objects) > 0 {
				names = append(names, table.Name{Schema: d.Object().Schema, Name: d.Object().Name})
			}
		}
	}
	return names
}

// subjectOf returns the first table that a logged statement defines, rebuilds, renames or drops.
func subjectOf(d ddl.Statement) (table.Name, bool) {
	t := d.Table()
	return table.Name{Schema: t.Schema, Name: t.Name}, (d.Kind == ddl.Table || d.Kind == ddl.Index) && d.Verb != ddl.Analyze
}
