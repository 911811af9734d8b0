package journal

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/queryevent"
)

// A replica stores every scheduled event with the status REPLICA_SIDE_DISABLED, whether the event
// is enabled or disabled on the master. A new master therefore cannot tell from its own data which
// events to enable. Instead, the journal derives each event's status from the statements in the
// log, and keeps the result as part of its state.

// EventsChanged returns a channel that is closed by the next statement that creates, alters or
// drops a scheduled event. The master's sessions may not see that change yet.
func (j *Journal) EventsChanged() <-chan struct{} { return j.eventsChanged.Wait() }

// DisabledEvents is the set of disabled scheduled events at one log position. It is immutable, and
// the same on every member at that position. Nil is the empty set.
type DisabledEvents struct {
	names map[queryevent.EventName]bool
}

// Has reports whether a scheduled event is disabled. Schema names match case-insensitively, because
// their case sensitivity depends on lower_case_table_names.
func (d *DisabledEvents) Has(schema, name string) bool {
	if d == nil {
		return false
	}
	n := queryevent.NewEventName(schema, name)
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

// Encode returns the form that is stored when the log is trimmed, or nil if the set is empty.
func (d *DisabledEvents) Encode() []byte {
	if d == nil || len(d.names) == 0 {
		return nil
	}
	list := slices.SortedFunc(maps.Keys(d.names), func(a, b queryevent.EventName) int {
		return strings.Compare(a.Schema+"\x00"+a.Name, b.Schema+"\x00"+b.Name)
	})
	b, err := json.Marshal(list)
	if err != nil {
		panic(fmt.Sprintf("journal: encode disabled events: %v", err)) // cannot happen: the state has only strings
	}
	return b
}

// DecodeDisabledEvents decodes the output of DisabledEvents.Encode.
func DecodeDisabledEvents(b []byte) (*DisabledEvents, error) {
	if len(b) == 0 {
		return nil, nil
	}
	var list []queryevent.EventName
	if err := json.Unmarshal(b, &list); err != nil {
		return nil, fmt.Errorf("decode disabled events: %w", err)
	}
	d := &DisabledEvents{names: make(map[queryevent.EventName]bool, len(list))}
	for _, n := range list {
		d.names[n] = true
	}
	return d, nil
}

// with returns the set of disabled events that results from a change.
func (d *DisabledEvents) with(c queryevent.EventChange) *DisabledEvents {
	old := map[queryevent.EventName]bool{}
	if d != nil {
		old = d.names
	}
	n := maps.Clone(old)
	was := old[c.Event]
	switch {
	case c.Schema:
		maps.DeleteFunc(n, func(k queryevent.EventName, _ bool) bool { return k.Schema == c.Event.Schema })
	default:
		delete(n, c.Event)
		if c.Renamed != (queryevent.EventName{}) {
			c.Event = c.Renamed
		}
		if !c.Dropped && (c.Status == "DISABLE" || (c.Status == "" && was)) {
			n[c.Event] = true
		}
	}
	if maps.Equal(n, old) {
		return d
	}
	return &DisabledEvents{names: n}
}
