package queryevent

import (
	"cmp"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/sqltext"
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

// ReadEventChange returns the effect on scheduled events of the transaction that begins with head.
// A prefix of a long statement is enough, because the clauses precede the body.
func ReadEventChange(head []byte) (EventChange, bool) {
	h, err := binlog.ParseHeader(head)
	if err != nil || int(h.Size) > len(head) || h.Type != binlog.GTID && h.Type != binlog.GTIDTagged {
		return EventChange{}, false
	}
	head = head[h.Size:]
	h, err = binlog.ParseHeader(head)
	if err != nil || h.Type != binlog.Query || h.Size < binlog.HeaderSize+binlog.ChecksumSize {
		return EventChange{}, false
	}
	body := head[binlog.HeaderSize:min(len(head), int(h.Size))]
	if len(head) >= int(h.Size) {
		body = body[:len(body)-binlog.ChecksumSize]
	}
	text := queryBytes(body)
	if len(text) < len("DROP") || text[0] == 'B' || text[0] == 'b' { // most are BEGIN
		return EventChange{}, false
	}
	st := readStatus(body)
	if !st.effective {
		return EventChange{}, false // such as CREATE EVENT IF NOT EXISTS for an existing event
	}
	end := len(body) - len(text) - 1
	return parseEventChange(string(text), string(body[end-int(body[8]):end]), st)
}

// parseEventChange reads CREATE EVENT, ALTER EVENT, DROP EVENT and DROP DATABASE (reference
// manual, "CREATE EVENT Statement" and "ALTER EVENT Statement"). Schema is the default one.
func parseEventChange(text, schema string, st queryStatus) (EventChange, bool) {
	s, _ := tokenize(text, st.mode(), false, headTokens)
	object := s.Object()
	at := s.SkipIfExists(object + 1)
	if s.Is(0, "drop") && s.Is(object, "database", "schema") {
		_, name, _ := objectName(s, at)
		name, ok := st.utf8Of(name)
		return EventChange{Event: EventName{Schema: name}, Schema: true}, ok && name != ""
	}
	if !s.Is(object, "event") {
		return EventChange{}, false
	}
	s, _ = tokenize(text, st.mode(), false, len(text))
	name, next, ok := st.eventName(s, at, schema)
	c := EventChange{Event: name, Dropped: s.Is(0, "drop")}
	// Without a status, CREATE EVENT enables the event and ALTER EVENT leaves it as it is.
	clause := s.Find(next, "rename", "enable", "disable", "do")
	if ok && s.Is(clause, "rename") {
		c.Renamed, clause, ok = st.eventName(s, s.Skip(clause+1, "to"), schema)
	}
	if s.Is(clause, "enable", "disable") {
		c.Status = strings.ToUpper(s[clause].Text)
	}
	return c, ok
}

// eventName reads the name of an event at i. Current is the default schema, in UTF-8.
func (st queryStatus) eventName(s sqltext.Tokens, i int, current string) (event EventName, next int, ok bool) {
	schema, name, next := objectName(s, i)
	schema, schemaOK := st.utf8Of(schema)
	name, nameOK := st.utf8Of(name)
	return NewEventName(cmp.Or(schema, current), name), next, schemaOK && nameOK && name != ""
}
