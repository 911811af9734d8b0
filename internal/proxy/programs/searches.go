package programs

import (
	"slices"

	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// Searches describes the full-text searches that a command may run.
type Searches struct {
	anyTable bool
	names    []statement.Name // the words of the statements and programs, if one of them searches
}

// Possible reports whether the command may search any table at all.
func (s Searches) Possible() bool { return s.anyTable || len(s.names) > 0 }

// MayUse reports whether the command may search a table of the given name, in any schema.
func (s Searches) MayUse(table string) bool {
	return s.anyTable || slices.Contains(s.names, statement.NameOf(table))
}

// UnknownSearches stands for a command whose text is not known.
var UnknownSearches = Searches{anyTable: true}

// unknownCode has the effects of a program that executes a computed text.
const unknownCode = statement.All &^ (statement.ReadsPrepared | statement.ReadsRowCount | statement.ReadsDiagnostics | statement.SetsInsertID)

// Searches returns the full-text searches that a script may run, also through views, routines and
// triggers. A MATCH can be in another program than its table, because the server merges views.
func (c *Catalog) Searches(script *sqltext.Script) Searches {
	names, known := executedNames(script)
	c.mu.Lock()
	c.current()
	byName, complete := c.byName, c.complete
	c.mu.Unlock()
	if !known || (!complete && len(names) > 0) {
		return UnknownSearches
	}
	var all []statement.Name
	for _, d := range reachable([]*definition{{Program: statement.Program{Uses: names}, schema: anySchema}}, byName) {
		if d.Effects&unknownCode == unknownCode {
			return UnknownSearches
		}
		all = append(all, d.Uses...)
	}
	if slices.Contains(all, statement.NameOf("execute_prepared_stmt")) { // a procedure of the sys schema
		return UnknownSearches
	}
	if slices.Contains(all, statement.NameOf("match")) && slices.Contains(all, statement.NameOf("against")) {
		return Searches{names: all}
	}
	return Searches{}
}

// executedNames returns the words of the statements that can evaluate an expression, now or as a
// scheduled event. It returns false if it does not know all such statements.
func executedNames(script *sqltext.Script) (names []statement.Name, known bool) {
	for i := range script.Statements {
		s := &script.Statements[i]
		t := s.Tokens()
		if t.Is(0, "drop", "rename", "grant", "revoke", "xa", "commit", "rollback", "use") || t.Match(0, "show", "create") || t.Match(0, "alter", "table") {
			continue
		}
		if !s.Certain() || executesText(t) {
			return nil, false
		}
		if definesEvent(t) {
			names = append(names, bodyNames(s)...)
			continue
		}
		mode := s.Mode()
		if s.Doubts&sqltext.DoubtQuotes != 0 { // a string may be a name
			mode.ANSIQuotes = true
		}
		var a statement.Analysis
		a.Analyze(s.Text(), mode, false)
		names = append(names, a.Names...)
	}
	return names, !script.Truncated
}

// executesText reports whether a statement is an EXECUTE, or defines an event that may have one.
func executesText(t sqltext.Tokens) bool {
	return t.Is(0, "execute") || (definesEvent(t) && slices.ContainsFunc(t, func(k sqltext.Token) bool { return k.Is("execute") }))
}

func definesEvent(t sqltext.Tokens) bool {
	at := t.Find(0, "event")
	return t.Is(0, "create", "alter") && at > 0 && t.Find(at, "do") > 0
}

// bodyNames returns the names that a procedure with the text of an event's definition would use.
func bodyNames(s *sqltext.Statement) (names []statement.Name) {
	defined := statement.Programs("CREATE PROCEDURE p() "+s.Text(), s.Mode())
	for _, p := range defined {
		names = append(names, p.Uses...)
	}
	return names
}
