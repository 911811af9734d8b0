package determinism

import (
	"maps"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/proxy"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

// Both PREPARE and EXECUTE open the tables of a prepared statement. If one of those tables depends
// on a pinned variable (see pinned), the session must have the variable's global value at both
// times. The node knows the statement's text if PREPARE gives it as a string literal, or is a
// command of its own. Otherwise the node assumes that the statement opens every table.

// These constants limit the number and the length of the prepared statement texts that are stored
// per session, in proxy.GuardedSession.Named. A statement beyond these limits is assumed to open
// every table.
const (
	maxNamed     = 256
	maxNamedText = 16 << 10
)

// dynamicStatement is a PREPARE or EXECUTE statement.
type dynamicStatement struct {
	name     string // in lowercase
	prepares bool
	text     string // the text that PREPARE prepares, or "" if it is unknown
	variable string // the user variable that has the text, in lowercase
}

func readDynamic(t sqltext.Tokens) dynamicStatement {
	if !t.Is(0, "prepare") {
		return dynamicStatement{name: t.At(1).Lower()}
	}
	p, _ := syntax.Parse(t).Preparation()
	return dynamicStatement{name: p.Name, prepares: true, text: p.Text, variable: p.Variable}
}

// notePrepared records the SQL text of each PREPARE statement in a command, under the statement's
// name. The parameter replaces is true if the server is certain to execute the PREPARE, so that the
// new text replaces any earlier text of that name. Otherwise the server could end up with either
// text, and both are kept.
func notePrepared(session *proxy.GuardedSession, s script, replaces bool) {
	for _, d := range s.dynamic {
		earlier, exists := session.Named[d.name]
		if !d.prepares || (!exists && len(session.Named) == maxNamed) {
			continue
		}
		text := d.text
		switch {
		case replaces || !exists || text == "":
		case earlier == "" || strings.Contains(earlier, text):
			text = earlier
		default:
			text = earlier + "\n;" + text
		}
		if len(text) > maxNamedText {
			text = ""
		}
		if session.Named == nil {
			session.Named = map[string]string{}
		}
		session.Named[strings.Clone(d.name)] = strings.Clone(text)
	}
}

// dependentInDynamic is like dependentIn, but searches the SQL texts that a command runs with
// PREPARE or EXECUTE. An unqualified table name matches in every schema. The reason is that EXECUTE
// uses the schema that was the default at the time of the PREPARE, which is not recorded.
func dependentInDynamic(session *proxy.GuardedSession, s script, names map[string]string) string {
	if len(s.dynamic) == 0 || len(names) == 0 {
		return ""
	}
	anywhere, checked := inAnySchema(names), map[string]bool{}
	for _, d := range s.dynamic {
		text := d.text
		if !d.prepares {
			text = session.Named[d.name]
		}
		switch {
		case !d.prepares && checked[d.name]: // the command itself has prepared the statement
		case text == "":
			return slices.Min(slices.Collect(maps.Values(names))) + ", which the prepared statement could use,"
		default:
			if table := dependentIn(stored(text), "", anywhere); table != "" {
				return table
			}
		}
		checked[d.name] = true
	}
	return ""
}
