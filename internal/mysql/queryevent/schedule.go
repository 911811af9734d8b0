package queryevent

import (
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
)

// EventName is in UTF-8; the name, in which capital letters do not count, is in small ones.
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
	Dropped bool      // the event is
	Status  string    // ENABLE or DISABLE; empty: as it was
	Renamed EventName // zero: it keeps its name
}

// ReadEventChange tells what the transaction that begins with head does to events. Of a long
// one the beginning is enough: the clauses stand before the body.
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
		return EventChange{}, false // such as CREATE EVENT IF NOT EXISTS of one that there is
	}
	end := len(body) - len(text) - 1
	return parseEventChange(string(text), string(body[end-int(body[8]):end]), st)
}

// parseEventChange reads CREATE EVENT, ALTER EVENT, DROP EVENT and DROP DATABASE (reference
// manual, "CREATE EVENT Statement" and "ALTER EVENT Statement"). Schema is the default one.
func parseEventChange(text, schema string, st queryStatus) (EventChange, bool) {
	l := lexer{rest: text}
	l.next()
	drops := l.is("DROP")
	if !drops && !l.is("CREATE") && !l.is("ALTER") {
		return EventChange{}, false
	}
	if l.next(); !drops && !l.skipDefiner() {
		return EventChange{}, false
	}
	whole := drops && (l.is("DATABASE") || l.is("SCHEMA"))
	if !whole && !l.is("EVENT") {
		return EventChange{}, false
	}
	if l.next(); l.is("IF") {
		for !l.is("EXISTS") {
			if l.next(); l.kind != tokenWord {
				return EventChange{}, false
			}
		}
		l.next()
	}
	name, ok := l.event(schema, st)
	if whole {
		return EventChange{Event: EventName{Schema: name.written}, Schema: true}, ok
	}
	c := EventChange{Event: name.EventName, Dropped: drops}
	if ok && !drops {
		ok = l.eventClauses(&c, schema, st)
	}
	return c, ok
}

type writtenName struct {
	EventName
	written string // the last part, with its capital letters
}

// event reads the name of an event.
func (l *lexer) event(schema string, st queryStatus) (writtenName, bool) {
	var r Routine
	if !l.name(&r) && r.Name == "" {
		return writtenName{}, false
	}
	name, ok := st.utf8Of(r.Name)
	if r.Schema != "" {
		var known bool
		if schema, known = st.utf8Of(r.Schema); !known {
			return writtenName{}, false
		}
	}
	return writtenName{NewEventName(schema, name), name}, ok
}

// eventClauses reads what stands between an event's name and its body. CREATE EVENT without
// a status enables the event, and ALTER EVENT leaves it as it is.
func (l *lexer) eventClauses(c *EventChange, schema string, st queryStatus) bool {
	for depth := 0; l.kind != tokenEnd && l.kind != tokenBroken; l.next() {
		switch {
		case l.kind == tokenSign && l.text == "(":
			depth++
		case l.kind == tokenSign && l.text == ")":
			depth--
		case depth > 0:
		case l.is("DO"):
			return true
		case l.is("ENABLE"), l.is("DISABLE"):
			c.Status = strings.ToUpper(l.text)
		case l.is("RENAME"):
			if l.next(); l.is("TO") {
				l.next()
			}
			to, ok := l.event(schema, st)
			if !ok {
				return false
			}
			c.Renamed = to.EventName
			if l.is("ENABLE") || l.is("DISABLE") {
				c.Status = strings.ToUpper(l.text)
			}
			if l.is("DO") {
				return true
			}
		}
	}
	return true
}
