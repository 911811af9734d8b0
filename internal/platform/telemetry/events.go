package telemetry

import (
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/platform/notify"
)

// Limits of the ring buffer.
const (
	DefaultEvents = 1000 // number of events kept; the oldest is dropped
	maxEventAttrs = 32   // maximum attributes per event; further attributes are dropped
	maxEventText  = 1024 // bytes per attribute value; the rest is truncated
)

// Event is something that happened on a node: a log record of level Info or above.
type Event struct {
	// Seq is the event's sequence number within the process, starting at 1.
	Seq     uint64      `json:"seq"`
	Time    time.Time   `json:"time"`
	Level   string      `json:"level"` // info, warn, error
	Message string      `json:"message"`
	Attrs   []EventAttr `json:"attrs,omitempty"`
}

// EventAttr is one key and value of an event.
type EventAttr struct {
	Key   string `json:"key"`
	Value string `json:"value"`
}

// Events is a ring buffer of a node's latest events. It is safe for concurrent use.
type Events struct {
	mu      sync.Mutex
	ring    []Event
	last    uint64
	changed notify.Broadcast
}

// NewEvents returns a ring buffer of the given size; 0 means DefaultEvents.
func NewEvents(size int) *Events {
	if size <= 0 {
		size = DefaultEvents
	}
	return &Events{ring: make([]Event, size)}
}

func (es *Events) add(e Event) {
	es.mu.Lock()
	defer es.mu.Unlock()
	es.last++
	e.Seq = es.last
	es.ring[e.Seq%uint64(len(es.ring))] = e
	es.changed.Send()
}

// After returns the retained events with a sequence number above seq, oldest first, and a channel
// that is closed when another event is added.
func (es *Events) After(seq uint64) ([]Event, <-chan struct{}) {
	es.mu.Lock()
	defer es.mu.Unlock()
	first := seq + 1
	if n := uint64(len(es.ring)); es.last >= n {
		first = max(first, es.last-n+1)
	}
	var out []Event
	for s := first; s <= es.last; s++ {
		out = append(out, es.ring[s%uint64(len(es.ring))])
	}
	return out, es.changed.Wait()
}
