package api

import "github.com/phxsql/phxsql/internal/platform/telemetry"

// RestartRequest restarts a member.
type RestartRequest struct {
	Member string `json:"member"` // name or id
	// DrainWait replaces the setting proxy.drain_wait.
	DrainWait *Seconds `json:"drain_wait_seconds,omitempty"`
	// EngineOnly restarts only mysqld, with engine.basedir and engine.options of the member's file.
	EngineOnly bool `json:"engine_only,omitempty"`
}

// NeedsNodeRestart names the refusal of a restart of only mysqld, if a restart of the node is possible instead.
const NeedsNodeRestart = "needs_node_restart"

// RestartResult confirms that the member will restart.
type RestartResult struct {
	Member string `json:"member"`
}

func (r *RestartRequest) check() error {
	if err := requireMember(r.Member); err != nil {
		return err
	}
	return CheckDrainWait(r.DrainWait)
}

func (r *RestartRequest) logAttrs() []any { return []any{telemetry.KeyName, r.Member} }
