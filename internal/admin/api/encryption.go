package api

import (
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/platform/display"
	"github.com/phxsql/phxsql/internal/platform/rowdata"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/paxos"
)

// The states of encryption at rest on a member.
const (
	EncryptionOff        = "off"         // the member has no key directory
	EncryptionNotChecked = "not_checked" // the member or its server has not answered
	EncryptionPartial    = "partial"
	EncryptionComplete   = "encrypted"
)

// Encryption is the result of a member's search for data that it stores without encryption.
type Encryption struct {
	State string `json:"state"`
	// Plain describes what is not encrypted, such as "3 tables".
	Plain []string `json:"plain,omitempty"`
	// Converted is set if the member has no plain tables, and would create none.
	Converted bool `json:"converted,omitempty"`
	// PlainDictionary is set if the tablespace mysql is not encrypted.
	PlainDictionary bool `json:"plain_dictionary,omitempty"`
	// Unencryptable describes the files that MySQL cannot encrypt. They do not affect State.
	Unencryptable []string `json:"unencryptable,omitempty"`
	// SharedVolume is set if the keys are on a volume with the data. The state is then partial, unless the operator has accepted that.
	SharedVolume bool `json:"shared_volume,omitempty"`
	// Reason says why the search is incomplete.
	Reason rowdata.Message `json:"reason,omitempty"`
	// KeyCreated is the time of the last rotation, or of the first key.
	KeyCreated time.Time `json:"key_created,omitzero"`
}

// MemberEncryption is one member's part of an EncryptionReport.
type MemberEncryption struct {
	ID   paxos.NodeID `json:"id"`
	Name string       `json:"name"`
	Encryption
}

// MaxPlainTables limits EncryptionReport.Tables.
const MaxPlainTables = 1000

// EncryptionReport says what the members store without encryption.
type EncryptionReport struct {
	// Enabled is set once all members have had keys. New tables are encrypted from then on.
	Enabled bool               `json:"enabled"`
	Members []MemberEncryption `json:"members"`
	// Tables lists the first of the master's plain tables.
	Tables []PlainTable `json:"tables"`
	// Replicating is set on a standby cluster and during an import. Such a cluster cannot convert tables itself.
	Replicating bool `json:"replicating,omitempty"`
}

// Complete reports whether every member has been checked, and stores nothing in plain text.
func (r EncryptionReport) Complete() bool {
	return r.Enabled && !slices.ContainsFunc(r.Members, func(m MemberEncryption) bool { return m.State != EncryptionComplete })
}

// Converted reports whether every member has been checked, has no plain table, and would create none.
func (r EncryptionReport) Converted() bool {
	return r.Enabled && !slices.ContainsFunc(r.Members, func(m MemberEncryption) bool { return !m.Converted })
}

// PlainTable is a table that is not encrypted.
type PlainTable struct {
	TableName
	Bytes int64 `json:"bytes"` // estimated
}

// EncryptRequest asks the master to encrypt a table.
type EncryptRequest struct {
	TableName
	// By is the caller's self-reported identity.
	By string `json:"by,omitempty"`
}

func (r *EncryptRequest) check() error {
	if r.Schema == "" || r.Table == "" {
		return BadRequest("bad_request", "the schema or the table is missing", "'phxsql encryption status' lists the plain tables")
	}
	return checkBy(r.By)
}

func (r *EncryptRequest) logAttrs() []any {
	return []any{telemetry.KeyName, display.Prefix(r.Schema+"."+r.Table, MaxBy), telemetry.KeyUser, r.By}
}

// EncryptResult is the response to an EncryptRequest.
type EncryptResult struct {
	// Took is the time for which writes to the table were blocked.
	Took Seconds `json:"took_seconds"`
}

// KeyRotation has the outcome of a rotation for each member.
type KeyRotation struct {
	Members []MemberRotation `json:"members"`
}

// MemberRotation is one member's part of a KeyRotation.
type MemberRotation struct {
	ID   paxos.NodeID `json:"id"`
	Name string       `json:"name"`
	// Failed is empty if the member has rotated all its keys.
	Failed rowdata.Message `json:"failed,omitempty"`
}
