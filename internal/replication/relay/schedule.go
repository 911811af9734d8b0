package relay

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/paxos"
)

// A replica stores every scheduled event under one status, REPLICA_SIDE_DISABLED, whether it
// is enabled or disabled on the master. So whoever becomes the master has to know from
// elsewhere which ones are to run. The log tells: its statements say of each event what it
// is, and what they come to is part of the journal's state.

// DisabledEvents are the scheduled events that are disabled, through one place of the log.
// It is the same on every member that has followed that far, and never changed. Nil has
// none.
type DisabledEvents struct {
	names map[eventName]bool
}

// eventName is in UTF-8; the name, in which capital letters do not count, is in small ones.
type eventName struct {
	Schema string `json:"schema"`
	Name   string `json:"name"`
}

func newEventName(schema, name string) eventName {
	return eventName{schema, strings.ToLower(name)}
}

// Has reports whether an event is disabled. Where its schema is written with other capital
// letters it counts, too: whether they matter is the server's setting.
func (d *DisabledEvents) Has(schema, name string) bool {
	if d == nil {
		return false
	}
	n := newEventName(schema, name)
	if d.names[n] {
		return true
	}
	for k := range d.names {
		if k.Name == n.Name && strings.EqualFold(k.Schema, schema) {
			return true
		}
	}
	return false
}

// Encode returns the events as they are kept when the log is trimmed, nil if there are none.
func (d *DisabledEvents) Encode() []byte {
	if d == nil || len(d.names) == 0 {
		return nil
	}
	list := slices.SortedFunc(maps.Keys(d.names), func(a, b eventName) int {
		return strings.Compare(a.Schema+"\x00"+a.Name, b.Schema+"\x00"+b.Name)
	})
	b, err := json.Marshal(list)
	if err != nil {
		panic(fmt.Sprintf("relay: encode disabled events: %v", err)) // texts only
	}
	return b
}

// DecodeDisabledEvents reads what Encode has written.
func DecodeDisabledEvents(b []byte) (*DisabledEvents, error) {
	if len(b) == 0 {
		return nil, nil
	}
	var list []eventName
	if err := json.Unmarshal(b, &list); err != nil {
		return nil, fmt.Errorf("decode disabled events: %w", err)
	}
	d := &DisabledEvents{names: make(map[eventName]bool, len(list))}
	for _, n := range list {
		d.names[n] = true
	}
	return d, nil
}

// eventChange is what a statement does to scheduled events.
type eventChange struct {
	event   eventName
	schema  bool      // all events of the schema are dropped
	dropped bool      // the event is
	status  string    // ENABLE or DISABLE; empty: as it was
	renamed eventName // zero: it keeps its name
}

// with returns the events after a change.
func (d *DisabledEvents) with(c eventChange) *DisabledEvents {
	old := map[eventName]bool{}
	if d != nil {
		old = d.names
	}
	n := maps.Clone(old)
	was := old[c.event]
	switch {
	case c.schema:
		maps.DeleteFunc(n, func(k eventName, _ bool) bool { return k.Schema == c.event.Schema })
	default:
		delete(n, c.event)
		if c.renamed != (eventName{}) {
			c.event = c.renamed
		}
		if !c.dropped && (c.status == "DISABLE" || c.status == "" && was) {
			n[c.event] = true
		}
	}
	if maps.Equal(n, old) {
		return d
	}
	return &DisabledEvents{names: n}
}

// readEventChange tells what the transaction that begins with head does to events. Of a long
// one the beginning is enough: the clauses stand before the body.
func readEventChange(head []byte) (eventChange, bool) {
	h, err := binlog.ParseHeader(head)
	if err != nil || int(h.Size) > len(head) || h.Type != binlog.GTID && h.Type != binlog.GTIDTagged {
		return eventChange{}, false
	}
	head = head[h.Size:]
	h, err = binlog.ParseHeader(head)
	if err != nil || h.Type != binlog.Query || h.Size < binlog.HeaderSize+binlog.ChecksumSize {
		return eventChange{}, false
	}
	body := head[binlog.HeaderSize:min(len(head), int(h.Size))]
	if len(head) >= int(h.Size) {
		body = body[:len(body)-binlog.ChecksumSize]
	}
	text := queryBytes(body)
	if len(text) < len("DROP") || text[0] == 'B' || text[0] == 'b' { // most are BEGIN
		return eventChange{}, false
	}
	st := readStatus(body)
	if !st.effective {
		return eventChange{}, false // such as CREATE EVENT IF NOT EXISTS of one that there is
	}
	end := len(body) - len(text) - 1
	return parseEventChange(string(text), string(body[end-int(body[8]):end]), st)
}

// parseEventChange reads CREATE EVENT, ALTER EVENT, DROP EVENT and DROP DATABASE (reference
// manual, "CREATE EVENT Statement" and "ALTER EVENT Statement"). Schema is the default one.
func parseEventChange(text, schema string, st queryStatus) (eventChange, bool) {
	l := lexer{rest: text}
	l.next()
	drops := l.is("DROP")
	if !drops && !l.is("CREATE") && !l.is("ALTER") {
		return eventChange{}, false
	}
	if l.next(); !drops && !l.skipDefiner() {
		return eventChange{}, false
	}
	whole := drops && (l.is("DATABASE") || l.is("SCHEMA"))
	if !whole && !l.is("EVENT") {
		return eventChange{}, false
	}
	if l.next(); l.is("IF") {
		for !l.is("EXISTS") {
			if l.next(); l.kind != tokenWord {
				return eventChange{}, false
			}
		}
		l.next()
	}
	name, ok := l.event(schema, st)
	if whole {
		return eventChange{event: eventName{Schema: name.written}, schema: true}, ok
	}
	c := eventChange{event: name.eventName, dropped: drops}
	if ok && !drops {
		ok = l.eventClauses(&c, schema, st)
	}
	return c, ok
}

type writtenName struct {
	eventName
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
	return writtenName{newEventName(schema, name), name}, ok
}

// eventClauses reads what stands between an event's name and its body. CREATE EVENT without
// a status enables the event, and ALTER EVENT leaves it as it is.
func (l *lexer) eventClauses(c *eventChange, schema string, st queryStatus) bool {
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
			c.status = strings.ToUpper(l.text)
		case l.is("RENAME"):
			if l.next(); l.is("TO") {
				l.next()
			}
			to, ok := l.event(schema, st)
			if !ok {
				return false
			}
			c.renamed = to.eventName
			if l.is("ENABLE") || l.is("DISABLE") {
				c.status = strings.ToUpper(l.text)
			}
			if l.is("DO") {
				return true
			}
		}
	}
	return true
}

// examineStatements finds what a value that has not been applied yet does to scheduled
// events, and its empty transactions. Advancing is held and mu is not.
func (j *Journal) examineStatements(i paxos.Instance, v *entry.Value) ([]eventChange, []gtid.GTID) {
	f := j.fold
	verdict := f.apply(i, v)
	if v.Kind == entry.Chunk && v.Offset == 0 {
		j.large = nil
		if c, ok := readEventChange(v.Events); ok {
			j.large = []eventChange{c}
		}
	}
	switch verdict {
	case completed:
		return j.large, nil
	case whole:
		var changes []eventChange
		rest := v.Events
		for k := range v.Txns {
			if c, ok := readEventChange(rest[:v.Txns[k].Size]); ok {
				changes = append(changes, c)
			}
			rest = rest[v.Txns[k].Size:]
		}
		return changes, emptyOnes(v)
	}
	return nil, nil
}
