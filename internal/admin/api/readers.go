package api

import (
	"fmt"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/paxos"
)

// Reader is a client that is currently reading the binary log.
type Reader struct {
	// Server is the member that the reader is connected to, and ID is the reader's session ID on
	// that member; see Session.
	Server  paxos.NodeID `json:"server"`
	ID      uint32       `json:"id"`
	Account string       `json:"account"`
	// Name is the name that the reader has set for itself. For a MySQL replica, it is the replica's
	// server UUID.
	Name     string `json:"name,omitempty"`
	ServerID uint32 `json:"server_id,omitempty"`
	// File and Position are the reader's position in the binary log. Behind is the number of bytes
	// that it has yet to read.
	File     string    `json:"file"`
	Position uint64    `json:"position"`
	Behind   uint64    `json:"behind"`
	Since    time.Time `json:"since"`
	// Replica is true for a MySQL replica, mysqlbinlog or a standby cluster.
	Replica bool `json:"replica,omitempty"`
}

// Session returns the identifier of the reader's session, MEMBER:ID, as used on the command line.
func (r Reader) Session() string { return fmt.Sprintf("%d:%d", r.Server, r.ID) }

// KeptReader describes a binary log reader that was registered with 'phxsql reader keep'. The
// members retain the log entries that such a reader still needs, even while it is disconnected.
// Each member includes KeptReader values in the status that it sends periodically to the others.
type KeptReader struct {
	// Name identifies the reader by its name or its account, as shown in a ReaderList.
	Name string `json:"name"`
	// Kept is the log position at which the cluster began to retain the log for this reader.
	Kept paxos.Instance `json:"kept"`
	// Connection is a number that increases with each new connection of the reader. It is 0 if the
	// reader has never connected.
	Connection int64 `json:"connection,omitempty"`
	// Through is the position, in the replicated log, of the last entry that was completely sent to
	// the reader. File and Position are the corresponding binary log position.
	Through  paxos.Instance `json:"through,omitempty"`
	File     string         `json:"file,omitempty"`
	Position uint64         `json:"position,omitempty"`
	// Server is the member to which the reader was last connected, and Seen is when it was last
	// connected.
	Server paxos.NodeID `json:"server,omitempty"`
	Seen   time.Time    `json:"seen,omitzero"`
	// Connected is true if the reader is connected now. Behind is the number of binary log bytes
	// that the reader has yet to read.
	Connected bool   `json:"reads,omitempty"`
	Behind    uint64 `json:"behind,omitempty"`
	// Lost is true if the reader cannot continue, because all members have purged log entries that
	// it still needs.
	Lost bool `json:"lost,omitempty"`
	// Replica is true if the reader was a MySQL replica, mysqlbinlog or a standby cluster when it was
	// last connected.
	Replica bool `json:"replica,omitempty"`
}

// MissingCascades is the name of the risk that AllowReader accepts.
const MissingCascades = "missing_cascades"

// AllowedPrefix begins the name of a registration that stands for AllowReader, and retains no log. The
// reader's name follows it. Release 1.4 stores such a name like any other, so a reader can be allowed
// before the upgrade that would stop it.
const AllowedPrefix = MissingCascades + ":"

// CascadesNote begins the note of a ReaderList about the rows that foreign keys change.
const CascadesNote = "foreign keys change rows of "

// AllowedReader names a reader that may read a log which lacks the rows that foreign keys change.
type AllowedReader struct {
	Name string `json:"name"`
}

// ReaderRequest names a reader.
type ReaderRequest struct {
	Name string `json:"name"`
	// By is the caller's self-reported identity.
	By string `json:"by,omitempty"`
}

// maxReaderName limits the name of a reader, in bytes.
const maxReaderName = 100

func (r *ReaderRequest) check() error {
	if r.Name == "" || len(r.Name) > maxReaderName || !utf8.ValidString(r.Name) || strings.ContainsFunc(r.Name, unicode.IsControl) {
		return BadRequest("bad_reader", fmt.Sprintf("%.*q is not a reader name", maxReaderName, r.Name), "'phxsql reader list' lists their names and accounts")
	}
	return checkBy(r.By)
}

func (r *ReaderRequest) logAttrs() []any {
	return []any{telemetry.KeyName, r.Name, telemetry.KeyUser, r.By}
}

// ReaderList lists the readers on all running members.
type ReaderList struct {
	Readers []Reader `json:"readers"`
	// Kept are the readers for which the log is retained, connected or not.
	Kept []KeptReader `json:"kept"`
	// Allowed names the readers that may read a log which lacks the rows that foreign keys change.
	Allowed []string `json:"allowed,omitempty"`
	// Incomplete describes the members whose readers are not known, with the reasons.
	Incomplete []string `json:"silent,omitempty"`
	// Notes warn about data changes that are not in the binary log, and that readers therefore do
	// not receive.
	Notes []string `json:"notes,omitempty"`
}
