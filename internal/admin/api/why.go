package api

import (
	"context"
	"net/http"
	"net/url"
	"strconv"

	"github.com/phxsql/phxsql/internal/admin/events"
)

// Historian is a node that knows the cluster's history.
type Historian interface {
	// Why returns the newest n events that the node knows, oldest first; 0 is all.
	Why(ctx context.Context, n int) ([]events.Event, error)
}

// WhyResult is the cluster's history.
type WhyResult struct {
	// Accounts are the failover reports, one for each change of master, oldest first.
	Accounts []events.Account `json:"accounts"`
	// Events are all events that the node knows, oldest first. Those that are not in the log yet
	// have no instance and come last.
	Events []events.Event `json:"events"`
	// Beside are the remaining events, which belong to no change of master.
	Beside []events.Event `json:"beside"`
	// CutOff is present while the node is partitioned, and therefore lacks the latest events.
	CutOff *CutOff `json:"cut_off,omitempty"`
}

func (s *Server) why(w http.ResponseWriter, r *http.Request) {
	h, ok := s.o.Node.(Historian)
	if !ok {
		s.fail(w, r, NotFound("no_history", "this node has no event history", ""))
		return
	}
	n, err := number(r.URL.Query(), "last")
	if err != nil {
		s.fail(w, r, err)
		return
	}
	list, err := h.Why(r.Context(), int(min(n, events.Keep*2)))
	res := WhyResult{Events: list, CutOff: s.cutOff(r.Context())}
	res.Accounts, res.Beside = events.Accounts(list)
	s.respond(w, r, res, err)
}

// Why returns the history according to the newest n events; 0 is all.
func (c *Client) Why(ctx context.Context, n int) (WhyResult, error) {
	var res WhyResult
	err := c.do(ctx, "GET", "/v1/why", url.Values{"last": {strconv.Itoa(n)}}, nil, &res)
	return res, err
}
