package peers

import (
	"time"

	"github.com/phxsql/phxsql/paxos"
)

// Tool is the last position of a binary log reader that is not a replica, such as a CDC tool. The
// account and the server ID identify the tool. The other fields are those of api.KeptReader.
type Tool struct {
	Account  string         `json:"account"`
	ServerID uint32         `json:"server_id,omitempty"`
	Through  paxos.Instance `json:"through,omitempty"`
	File     string         `json:"file,omitempty"` // empty if the position was forgotten
	Position uint64         `json:"position,omitempty"`
	Seen     time.Time      `json:"seen"`
}
