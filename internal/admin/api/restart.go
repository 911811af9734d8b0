package api

import "github.com/phxsql/phxsql/internal/platform/telemetry"

// RestartRequest restarts a member.
type RestartRequest struct {
	Member string `json:"member"` // name or id
}

// RestartResult confirms that the member will restart.
type RestartResult struct {
	Member string `json:"member"`
}

func (r *RestartRequest) check() error { return requireMember(r.Member) }

func (r *RestartRequest) logAttrs() []any { return []any{telemetry.KeyName, r.Member} }
