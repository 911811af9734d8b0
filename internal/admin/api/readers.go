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
	// Server is the member that it reads from, and ID its session there; see Session.
	Server  paxos.NodeID `json:"server"`
	ID      uint32       `json:"id"`
	Account string       `json:"account"`
	// Name is the name that the reader has set. A replica has its server's UUID.
	Name     string `json:"name,omitempty"`
	ServerID uint32 `json:"server_id,omitempty"`
	// File and Position are its position, and Behind the number of bytes after it.
	File     string    `json:"file"`
	Position uint64    `json:"position"`
	Behind   uint64    `json:"behind"`
	Since    time.Time `json:"since"`
}

// Session is the name of its session on the command line.
func (r Reader) Session() string { return fmt.Sprintf("%d:%d", r.Server, r.ID) }

// KeptReader is a reader for which the log is retained while it is disconnected. Members announce
// its state to each other.
type KeptReader struct {
	// Name is the name, or the account, that the reader has in a ReaderList.
	Name string `json:"name"`
	// Kept is the log instance since which the log is retained for this reader.
	Kept paxos.Instance `json:"kept"`
	// Connection orders the reader's connections: a newer one has a higher number. It is 0 if the
	// reader has never connected.
	Connection int64 `json:"connection,omitempty"`
	// Through is the last log instance that was completely sent to the reader. File and Position
	// are the corresponding binary log position.
	Through  paxos.Instance `json:"through,omitempty"`
	File     string         `json:"file,omitempty"`
	Position uint64         `json:"position,omitempty"`
	// Server is the member to which the reader was last connected, and Seen the time of that.
	Server paxos.NodeID `json:"server,omitempty"`
	Seen   time.Time    `json:"seen,omitzero"`
	// Connected reports that it is connected. Behind is the number of binary log bytes after its
	// position.
	Connected bool   `json:"reads,omitempty"`
	Behind    uint64 `json:"behind,omitempty"`
	// Lost reports that all members have purged log that it needs.
	Lost bool `json:"lost,omitempty"`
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
		return BadRequest("bad_reader", fmt.Sprintf("%.*q is not a reader name", maxReaderName, r.Name), "'phxsql readers' lists their names and accounts")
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
	// Incomplete describes the members whose readers are not known, with the reasons.
	Incomplete []string `json:"silent,omitempty"`
}
