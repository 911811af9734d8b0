package api

import (
	"context"
	"net/http"

	"github.com/phxsql/phxsql/paxos"
)

// EngineKeeper is a node that knows the members' engines.
type EngineKeeper interface {
	Engines(ctx context.Context) ([]MemberEngine, error)
}

// MemberEngine tells which release of MySQL a member runs, and which it would run after a restart.
// Both are empty for a witness.
type MemberEngine struct {
	Member paxos.NodeID `json:"member"`
	Runs   string       `json:"runs"`
	Next   string       `json:"next"`
	// Problem is why that is not known.
	Problem string `json:"problem,omitempty"`
}

const enginesPath = "/v1/members/engines"

func (s *Server) engineRoutes(route func(method, path string, h http.HandlerFunc)) {
	k, ok := s.o.Node.(EngineKeeper)
	if !ok {
		return
	}
	route("GET", enginesPath, func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), statusTimeout)
		defer cancel()
		all, err := k.Engines(ctx)
		for i := range all {
			all[i].Problem = inOneLine(all[i].Problem)
		}
		s.answer(w, r, all, err)
	})
}

// Engines asks for the members' engines.
func Engines(ctx context.Context, c *Client) ([]MemberEngine, error) {
	var all []MemberEngine
	err := c.do(ctx, "GET", enginesPath, nil, nil, &all)
	return all, err
}
