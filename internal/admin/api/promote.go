package api

import (
	"context"
	"net/http"

	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/paxos"
)

// PromoteRequest asks to promote an ineligible member when no other member can be the master.
type PromoteRequest struct {
	Member string `json:"member"` // name, ID or host
	// AcceptDataLoss confirms the request. Without it, the refusal says what is at stake.
	AcceptDataLoss bool `json:"accept_data_loss,omitempty"`
}

func (r *PromoteRequest) check() error {
	if r.Member == "" {
		return BadRequest("no_member", "the request names no member", "'phxsql status' lists the members")
	}
	return nil
}

func (r *PromoteRequest) logAttrs() []any {
	return []any{telemetry.KeyMember, r.Member, "accept_data_loss", r.AcceptDataLoss}
}

// PromoteResult names the new master, and why it was ineligible.
type PromoteResult struct {
	Master paxos.NodeID `json:"master"`
	Reason string       `json:"reason"`
}

// Promoter is a Node that can force a promotion. It can be called on any member.
type Promoter interface {
	Promote(ctx context.Context, req PromoteRequest) (PromoteResult, error)
}

const promotePath = "/v1/promote"

func (s *Server) promoteRoute(route func(method, path string, h http.HandlerFunc)) {
	if p, ok := s.o.Node.(Promoter); ok {
		route("POST", promotePath, post(s, "forced promotion requested", switchTimeout, p.Promote))
	}
}

// Promote makes an ineligible member the master.
func Promote(ctx context.Context, c *Client, req PromoteRequest) (PromoteResult, error) {
	var res PromoteResult
	err := c.do(ctx, "POST", promotePath, nil, req, &res)
	return res, err
}
