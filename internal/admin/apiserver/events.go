package apiserver

import (
	"context"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

// events serves api.GetEvents. It returns the node's log messages whose sequence number is above
// q.After. If there are none yet, it waits up to q.Wait for the next one.
func (s *Server) events(ctx context.Context, q api.EventsQuery) (api.EventsResult, error) {
	none := api.EventsResult{Events: []telemetry.Event{}, Last: q.After}
	if s.o.Events == nil {
		return none, nil
	}
	ctx, cancel := context.WithTimeout(ctx, q.Wait)
	defer cancel()
	for {
		list, changed := s.o.Events.After(q.After)
		if n := len(list); n > 0 {
			return api.EventsResult{Events: list, Last: list[n-1].Seq}, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return none, nil
		}
	}
}
