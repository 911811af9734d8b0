package api

import (
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/paxos"
)

// PromoteRequest forces the promotion of an ineligible member, that is, a member whose data differs
// or is unverified. It applies only if no other member can be the master.
type PromoteRequest struct {
	Member string `json:"member"` // name, ID or host
	// AcceptDataLoss confirms the request. Without it, the request is refused with an error that
	// describes the possible data loss.
	AcceptDataLoss bool `json:"accept_data_loss,omitempty"`
}

func (r *PromoteRequest) check() error {
	if r.Member == "" {
		return BadRequest("no_member", "the request does not specify a member", "'phxsql status' lists the members")
	}
	return nil
}

func (r *PromoteRequest) logAttrs() []any {
	return []any{telemetry.KeyMember, r.Member, "accept_data_loss", r.AcceptDataLoss}
}

// PromoteResult names the new master, and gives the reason why that member was ineligible.
type PromoteResult struct {
	Master paxos.NodeID `json:"master"`
	Reason string       `json:"reason"`
}
