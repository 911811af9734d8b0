package host

import (
	"github.com/phxsql/phxsql/internal/platform/datadir"
)

// State is what a later run must know about an earlier one, and cannot observe on the host.
type State struct {
	// StaleBoot identifies a process of the node that was running when its configuration was changed.
	StaleBoot string `json:"stale_boot,omitempty"`
	// Command identifies the command line that added this host. Its keys did not apply to the members.
	Command string `json:"command,omitempty"`
	// Restore is the Label of the backups that deploy has begun to restore on this host.
	Restore string `json:"restore,omitempty"`
	// Original is the ID of the cluster that wrote those backups.
	Original string `json:"original,omitempty"`
	// Unstarted is set from the beginning of a restore until the node's first start.
	Unstarted bool `json:"unstarted,omitempty"`
}

const stateName = "deploy.json"

func readState() (State, error) {
	state, _, err := datadir.Load[State](FilePath(stateName))
	return state, err
}

func changeState(change func(*State)) error {
	state, err := readState()
	if err != nil {
		return err
	}
	change(&state)
	return datadir.Save(FilePath(stateName), state)
}
