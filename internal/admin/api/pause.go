package api

import (
	"time"

	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/paxos"
)

// PauseRequest suspends automatic failover.
type PauseRequest struct {
	// For is the duration of the pause. The value 0 ends the current pause.
	For Seconds `json:"for_seconds"`
	// By is the caller's self-reported identity.
	By string `json:"by,omitempty"`
}

func (r *PauseRequest) check() error { return checkBy(r.By) }

func (r *PauseRequest) logAttrs() []any {
	return []any{telemetry.KeyDuration, time.Duration(r.For), telemetry.KeyUser, r.By}
}

// PauseResult names the member that remains the master during the pause, and the time at which the
// pause ends. Both fields are zero if the pause has ended.
type PauseResult struct {
	Master paxos.NodeID `json:"master,omitempty"`
	Until  time.Time    `json:"until,omitzero"`
}
