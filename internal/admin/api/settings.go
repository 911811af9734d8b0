package api

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/paxos"
)

// Setting describes one configuration key that can be set cluster-wide.
type Setting struct {
	Key string `json:"key"`
	// Description says what the setting does.
	Description string `json:"description,omitempty"`
	// Value is the value in effect on the node.
	Value string `json:"value"`
	// From is the origin of the value: cluster (set for all members), file (the responding node's
	// configuration file), or default.
	From    string `json:"from"`
	Default string `json:"default"`
	// File is the value in the responding node's configuration file. It is set only if a
	// cluster-wide value overrides the file.
	File string `json:"file,omitempty"`
	// Instance, Changed and By describe the change that set the cluster-wide value.
	Instance paxos.Instance `json:"instance,omitempty"`
	Changed  *time.Time     `json:"changed,omitempty"`
	By       string         `json:"by,omitempty"`
}

// SettingsResult holds the settings as known to the responding node.
type SettingsResult struct {
	// At is the log position of the latest change; 0 if there was none.
	At       paxos.Instance `json:"at"`
	Settings []Setting      `json:"settings"`
	// Waiting is the list of members that have not yet been seen to apply the latest change.
	Waiting []paxos.NodeID `json:"waiting"`
}

// SettingsRequest changes settings of the whole cluster.
type SettingsRequest struct {
	Set map[string]string `json:"set,omitempty"`
	// Unset lists the keys whose cluster-wide value is removed, so that the value in each member's
	// configuration file applies again.
	Unset []string `json:"unset,omitempty"`
	// By is the caller's self-reported identity.
	By string `json:"by,omitempty"`
}

// SettingsChange is one change of the settings.
type SettingsChange struct {
	Instance paxos.Instance    `json:"instance"`
	Time     time.Time         `json:"time"`
	By       string            `json:"by,omitempty"`
	Set      map[string]string `json:"set,omitempty"`
	Unset    []string          `json:"unset,omitempty"`
	// Internal lists the keys in Set and Unset that hold internal state and are not settings.
	Internal []string `json:"internal,omitempty"`
	// Public is the list of keys in Set that are user settings rather than internal state. The
	// values of all other keys are shown only to callers with the role "admin".
	Public []string `json:"-"`
}

// SettingsHistory lists the most recent changes of the settings, oldest first.
type SettingsHistory struct {
	Changes []SettingsChange `json:"changes"`
}

// MaxBy limits a caller's self-reported identity, in bytes.
const MaxBy = 200

func (r *SettingsRequest) check() error {
	if len(r.Set)+len(r.Unset) == 0 {
		return BadRequest("no_setting", "no setting is specified", "'phxsql config show' lists the settings")
	}
	return checkBy(r.By)
}

// logAttrs omits the values, because a refused one can contain a secret.
func (r *SettingsRequest) logAttrs() []any {
	return []any{telemetry.KeyUser, r.By, "set", strings.Join(slices.Sorted(maps.Keys(r.Set)), ", "), "unset", strings.Join(r.Unset, ", ")}
}

// checkBy limits the length of a caller's self-reported identity.
func checkBy(by string) error {
	if len(by) > MaxBy {
		return BadRequest("bad_by", "the requester's name is too long", "")
	}
	return nil
}
