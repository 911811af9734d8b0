package inputs

import (
	"maps"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/sqltext"
	"github.com/phxsql/phxsql/internal/proxy"
)

// PREPARE and EXECUTE open the tables of a prepared text, so the rule for pinned variables (see
// pinned) applies to that text. The text is known if PREPARE has it as a string literal. An unknown
// text, such as that of a user variable, is assumed to open every table.

// These constants limit the texts in proxy.GuardedSession.Named. Texts beyond the limits are unknown.
const (
	maxNamed     = 256
	maxNamedText = 16 << 10
)

// dynamicStatement is a PREPARE or EXECUTE statement.
type dynamicStatement struct {
	name     string // in lowercase
	prepares bool
	text     string // the text that PREPARE prepares, or "" if it is unknown
}

func readDynamic(t sqltext.Tokens) dynamicStatement {
	d := dynamicStatement{name: t.At(1).Lower(), prepares: t.Is(0, "prepare")}
	// Double quotes are read as an identifier (see ansi), in which escape sequences are not resolved.
	if k := t.At(3); d.prepares && len(t) == 4 && (k.Kind == sqltext.String || isQuoted(k) && !strings.Contains(k.Text, `\`)) {
		d.text = k.Value()
	}
	return d
}

// notePrepared records the texts that a command prepares. The parameter replaces is true if the
// server is certain to reach the PREPARE. Otherwise an earlier statement with the same name may
// remain, so both texts are kept.
func notePrepared(session *proxy.GuardedSession, s script, replaces bool) {
	for _, d := range s.dynamic {
		earlier, exists := session.Named[d.name]
		if !d.prepares || !exists && len(session.Named) == maxNamed {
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

// dependentInDynamic is like dependentIn, for the texts that a command prepares or executes. An
// unqualified name matches in every schema, because EXECUTE uses the default schema of its PREPARE.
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
			if table := dependentIn(text, "", anywhere); table != "" {
				return table
			}
		}
		checked[d.name] = true
	}
	return ""
}
