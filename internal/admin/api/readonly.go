package api

import (
	"time"

	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

// ReadOnlyRequest turns the cluster's read-only mode on or off.
type ReadOnlyRequest struct {
	// Enabled is required, so that an empty request cannot make a cluster writable.
	Enabled *bool `json:"enabled"`
	// Superseded records that another server has taken over from this cluster. It requires Enabled.
	Superseded bool `json:"superseded,omitempty"`
	// Force turns read-only mode off even if another server has taken over from this cluster.
	Force bool `json:"force,omitempty"`
	// By is the caller's self-reported identity, for the settings history.
	By string `json:"by,omitempty"`
}

func (r *ReadOnlyRequest) check() error {
	if r.Enabled == nil {
		return BadRequest("bad_mode", "the request does not specify a mode", `send {"enabled":true} or {"enabled":false}`)
	}
	if r.Superseded && !*r.Enabled {
		return BadRequest("bad_mode", "a cluster that has been superseded must be read-only", `send {"enabled":true}`)
	}
	return checkBy(r.By)
}

func (r *ReadOnlyRequest) logAttrs() []any {
	return []any{telemetry.KeyTo, *r.Enabled, telemetry.KeyUser, r.By}
}

// ReadOnlyResult reports whether the master is in read-only mode. The fields other than Enabled are
// set only in read-only mode.
type ReadOnlyResult struct {
	Enabled bool `json:"enabled"`
	// File and Position are the end of the last transaction in the cluster's binary log.
	File     string `json:"file,omitempty"`
	Position uint64 `json:"position,omitempty"`
	// DisabledEvents lists the scheduled events that are disabled on the master, or have run for the
	// last time. A failback enables all other scheduled events on the former source server. That
	// server cannot tell by itself which ones to enable, because MySQL disables every replicated
	// event on a replica.
	DisabledEvents []EventName `json:"disabled_events,omitempty"`
	// EventsStartedThrough is the latest due time for which the cluster may have started an event.
	EventsStartedThrough time.Time `json:"events_started_through,omitzero"`
	// LockedAccounts lists the accounts that a failback unlocks on the former source server, where
	// the cut-over has locked them.
	LockedAccounts []AccountName `json:"locked_accounts,omitempty"`
	Harm
}

// AccountName names an account.
type AccountName struct {
	User string `json:"user"`
	Host string `json:"host"`
}

// EventName names a scheduled event.
type EventName struct {
	Schema string `json:"schema"`
	Name   string `json:"name"`
}
