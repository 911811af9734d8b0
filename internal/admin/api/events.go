package api

import (
	"time"

	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

// maxEventWait limits EventsQuery.Wait.
const maxEventWait = 60 * time.Second

// EventsQuery selects the node's events.
type EventsQuery struct {
	// After is the sequence number of the last event that the caller has already received.
	After uint64
	// Wait is how long the node waits for a new event if it has no event to return.
	Wait time.Duration
}

func (q *EventsQuery) params() []param { return []param{{"after", &q.After}, {"wait", &q.Wait}} }

func (q *EventsQuery) check() error { //nolint:unparam // implements queryRequest
	q.Wait = min(q.Wait, maxEventWait)
	return nil
}

// EventsResult is a page of the node's events.
type EventsResult struct {
	Events []telemetry.Event `json:"events"`
	// Last is the sequence number to pass as EventsQuery.After in the next request.
	Last uint64 `json:"last"`
}
