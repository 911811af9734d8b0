package rewrite

import (
	"strings"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// modeTracker tracks changes to sql_mode and character_set_client within a multi-statement text.
// Such a change affects how the following statements are parsed. The server cannot report the new
// values, because the whole text is rewritten before the server executes any of it.
type modeTracker struct {
	sqlModeUnknown, charsetUnknown bool
	// saved holds the lexer modes that a dump may restore later. For example, SET @old_sql_mode =
	// @@sql_mode stores the current lexer mode under the key "old_sql_mode".
	saved map[string]sqltext.Mode
}

// savedModes lists the user variables in which dumps save lexer settings. It maps each user
// variable to the system variable whose value it holds.
var savedModes = map[string]string{
	"old_sql_mode": "sql_mode", "saved_sql_mode": "sql_mode",
	"old_character_set_client": "character_set_client", "saved_cs_client": "character_set_client",
}

func (m *modeTracker) forget() { *m = modeTracker{sqlModeUnknown: true, charsetUnknown: true} }

// doubts returns the settings whose values are unknown.
func (m *modeTracker) doubts() (d sqltext.Doubts) {
	if m.sqlModeUnknown {
		d |= sqltext.DoubtQuotes | sqltext.DoubtEscapes
	}
	if m.charsetUnknown {
		d |= sqltext.DoubtEncoding
	}
	return d
}

// apply returns the lexer mode that is in effect after a SET statement. As in the server, the value
// of each assignment is evaluated with the settings from before the statement.
func (m *modeTracker) apply(mode sqltext.Mode, items []setItem) sqltext.Mode {
	before, known := mode, !m.sqlModeUnknown && !m.charsetUnknown
	for _, item := range items {
		switch {
		case item.scope != scopeSession:
		case item.name == "sql_mode":
			value, ok := m.evaluate(item)
			m.sqlModeUnknown = !ok
			if ok { // an expression usually extends the current value
				mode.ANSIQuotes, mode.NoBackslashEscapes = value.ANSIQuotes, value.NoBackslashEscapes
			}
		case item.name == "character_set_client":
			value, ok := m.evaluate(item)
			mode.Encoding, m.charsetUnknown = value.Encoding, !ok
		}
	}
	for _, item := range items {
		if variable := savedModes[item.name]; item.scope == scopeUser && variable != "" {
			m.save(item.name, before, known && item.copies(variable))
		}
	}
	return mode
}

func (m *modeTracker) save(name string, mode sqltext.Mode, known bool) {
	switch {
	case !known:
		delete(m.saved, name)
	case m.saved == nil:
		m.saved = map[string]sqltext.Mode{name: mode}
	default:
		m.saved[name] = mode
	}
}

// evaluate computes the lexer mode that results from one assignment, and reports whether the
// assigned value is known. In the returned mode, only the fields that the assigned variable
// controls are valid.
func (m *modeTracker) evaluate(item setItem) (mode sqltext.Mode, known bool) {
	v := item.value
	if len(v) == 2 && v.Is(0, "@") {
		mode, known = m.saved[v[1].Lower()]
		return mode, known
	}
	if len(v) != 1 || v[0].Kind == sqltext.Number || v.Is(0, "default", "true") {
		return mode, false
	}
	text := strings.ReplaceAll(v[0].Value(), " ", "")
	return sqltext.Mode{Encoding: sqltext.EncodingOf(text)}.WithSQLMode(text), true
}
