package api

import (
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

// FormerSource describes the MySQL server that the cluster was migrated from. During a failback,
// that server replicates from the cluster. The cluster needs this description to send the binary
// log in a form that the server can apply.
type FormerSource struct {
	UUID    string `json:"uuid"`    // the server's server_uuid
	Version string `json:"version"` // the server's version, as VERSION() returns it
	GTIDs   bool   `json:"gtids"`   // true if the server has gtid_mode=ON
	// NoKeyring is set if the server cannot encrypt tables. It then receives the cluster's DDL without encryption.
	NoKeyring bool `json:"no_keyring,omitempty"`
	// NativeHash is the mysql_native_password hash for the replication account that the server uses
	// to log in to the cluster. If it is empty, the account's own authentication plugin is used.
	NativeHash []byte `json:"native_hash,omitempty"`
	// By is the caller's self-reported identity, for the settings history.
	By string `json:"by,omitempty"`
}

func (r *FormerSource) check() error {
	const hashSize, maxVersion = 20, 100
	if _, err := gtid.ParseUUID(r.UUID); err != nil || len(r.Version) > maxVersion || (len(r.NativeHash) != 0 && len(r.NativeHash) != hashSize) {
		return BadRequest("bad_source", "the server's UUID, version or password hash is invalid", "use 'phxsql import failback start'")
	}
	return checkBy(r.By)
}

func (r *FormerSource) logAttrs() []any {
	return []any{telemetry.KeyName, r.UUID, telemetry.KeyUser, r.By}
}
