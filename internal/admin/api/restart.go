package api

import (
	"context"

	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

// RestartRequest restarts a member.
type RestartRequest struct {
	Member string `json:"member"` // name or id
}

// RestartResult confirms that the member will restart.
type RestartResult struct {
	Member string `json:"member"`
}

const restartPath = "/v1/members/restart"

func (r *RestartRequest) check() error    { return requireMember(r.Member) }
func (r *RestartRequest) logAttrs() []any { return []any{telemetry.KeyName, r.Member} }

// RestartMember gracefully restarts a member.
func (c *Client) RestartMember(ctx context.Context, who string) error {
	return c.do(ctx, "POST", restartPath, nil, RestartRequest{who}, &RestartResult{})
}
