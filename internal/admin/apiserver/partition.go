package apiserver

import (
	"context"
	"fmt"
	"net/http"
	"slices"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/events"
	"github.com/phxsql/phxsql/paxos"
)

// partition returns the Partition of the node's status, or nil if the node is not partitioned.
func (s *Server) partition(ctx context.Context) *api.Partition {
	st, err := s.status(ctx)
	if err != nil {
		return nil
	}
	return st.Partition
}

// leaderless are the errors with which a node refuses a request because it knows no leader or
// master.
var leaderless = []string{"no_leader", "no_master", "not_master"}

// explainPartition rewrites a leaderless error on a partitioned node, to say that a master may
// exist that this node cannot reach.
func (s *Server) explainPartition(r *http.Request, e *api.Error) {
	if !slices.Contains(leaderless, e.Name) {
		return
	}
	if c := s.partition(context.WithoutCancel(r.Context())); c != nil {
		p := c.Problem()
		e.Reason, e.Hint = p.Reason, p.Hint
	}
}

// HandleWhy serves api.GetWhy. newest returns the newest n events that the node knows, oldest first;
// 0 is all.
func HandleWhy(newest func(n int) []events.Event) Handler {
	return Handler{api.GetWhy.Route, func(s *Server, w http.ResponseWriter, r *http.Request) {
		call(s, w, r, api.GetWhy, func(ctx context.Context, q api.WhyQuery) (api.WhyResult, error) {
			res := api.WhyResult{Events: newest(q.Last), Partition: s.partition(ctx)}
			res.Failovers, res.OtherEvents = events.FailoverReports(res.Events)
			return res, nil
		})
	}}
}

// HandleEndSession serves api.EndSession. It calls end only for a member that is alive.
func HandleEndSession(end func(context.Context, api.EndSessionRequest) (api.EndSessionResult, error)) Handler {
	return Handler{api.EndSession.Route, func(s *Server, w http.ResponseWriter, r *http.Request) {
		call(s, w, r, api.EndSession, func(ctx context.Context, req api.EndSessionRequest) (api.EndSessionResult, error) {
			if err := s.requireAlive(ctx, req.Server); err != nil {
				return api.EndSessionResult{}, err
			}
			return end(ctx, req)
		})
	}}
}

// requireAlive rejects a request for a member that is not alive, which would otherwise block.
func (s *Server) requireAlive(ctx context.Context, id paxos.NodeID) error {
	st, err := s.o.Status(ctx)
	if err != nil {
		return err
	}
	for _, m := range st.Members {
		if m.ID != id || m.Alive {
			continue
		}
		hint := "if that member is running, query it directly: add its --addr HOST:3309 to the command"
		if m.AdminAddr != "" {
			hint = "if that member is running, query it directly: add --addr " + m.AdminAddr + " to the command"
		}
		return api.Unavailable("member_down", fmt.Sprintf("member %d is unreachable: if it has stopped, its sessions have ended", id), hint)
	}
	return nil
}
