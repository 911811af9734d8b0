package queryevent

import (
	"cmp"
	"strings"

	"github.com/phxsql/phxsql/internal/sql/ddl"
)

// EventName identifies a scheduled event, in UTF-8. Event names are case-insensitive, so Name is in
// lowercase.
type EventName struct {
	Schema string `json:"schema"`
	Name   string `json:"name"`
}

// NewEventName returns the normalized name of a scheduled event.
func NewEventName(schema, name string) EventName {
	return EventName{schema, strings.ToLower(name)}
}

// EventChange is what a statement does to scheduled events.
type EventChange struct {
	Event   EventName
	Schema  bool      // all events of the schema are dropped
	Dropped bool      // the event is dropped
	Status  string    // ENABLE or DISABLE; empty if unchanged
	Renamed EventName // the new name; zero if unchanged
}

// ReadEventChange returns how a transaction changes scheduled events, given the transaction's first
// bytes. A prefix of a long statement is enough, because the name, RENAME TO, ENABLE and DISABLE
// all precede the DO clause.
func ReadEventChange(head []byte) (EventChange, bool) {
	body, _ := leadingQuery(head)
	schema, text := SplitBody(body)
	if len(text) < len("DROP") || text[0] == 'B' || text[0] == 'b' { // fast path: most query events are BEGIN
		return EventChange{}, false
	}
	st := readStatus(body)
	if !st.effective {
		return EventChange{}, false // no effect, as with CREATE EVENT IF NOT EXISTS for an existing event
	}
	return parseEventChange(string(text), string(schema), st)
}

// parseEventChange returns how a CREATE EVENT, ALTER EVENT, DROP EVENT or DROP DATABASE statement
// changes scheduled events. The parameter schema is the default schema. For the syntax, see "CREATE
// EVENT Statement" and "ALTER EVENT Statement" in the MySQL manual.
func parseEventChange(text, schema string, st queryStatus) (EventChange, bool) {
	s, _ := tokenize(text, st.mode(), false, headTokens)
	d := ddl.Parse(s)
	if d.Is(ddl.Drop, ddl.Database) {
		name, ok := st.utf8Of(d.Object().Schema)
		return EventChange{Event: EventName{Schema: name}, Schema: true}, ok && !d.Unknown
	}
	if d.Kind != ddl.Event {
		return EventChange{}, false
	}
	s, _ = tokenize(text, st.mode(), false, len(text))
	d = ddl.Parse(s)
	name, ok := st.eventName(d.Object(), schema)
	c, next := EventChange{Event: name, Dropped: d.Verb == ddl.Drop}, d.Next
	if ok && len(d.Renames) > 0 {
		c.Renamed, ok = st.eventName(d.Renames[0].New, schema)
		next = d.Renames[0].New.To
	}
	// If the statement has no ENABLE or DISABLE clause, CREATE EVENT enables the event, and ALTER
	// EVENT leaves the status unchanged.
	if clause := s.Find(next, "enable", "disable", "do"); s.Is(clause, "enable", "disable") {
		c.Status = strings.ToUpper(s[clause].Text)
	}
	return c, ok && !d.Unknown
}

// eventName converts the name of a scheduled event to UTF-8. The parameter current is the default
// schema, already in UTF-8.
func (st queryStatus) eventName(n ddl.Name, current string) (event EventName, ok bool) {
	schema, schemaOK := st.utf8Of(n.Schema)
	name, nameOK := st.utf8Of(n.Name)
	return NewEventName(cmp.Or(schema, current), name), schemaOK && nameOK
}
