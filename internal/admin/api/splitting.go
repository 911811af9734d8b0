package api

import "github.com/phxsql/phxsql/paxos"

// SplitReads counts the reads that clients have sent to one member's splitting port. That port
// sends writes to the master, and runs queries on followers when possible.
type SplitReads struct {
	// Reads is the number of reads since the member's agent started. FollowerReads is how many of
	// those reads ran on followers.
	Reads         uint64 `json:"reads"`
	FollowerReads uint64 `json:"follower_reads"`
	// Recent maps each member to the number of this port's reads that it served in the last minute.
	Recent map[paxos.NodeID]uint64 `json:"recent,omitempty"`
	// OnMaster counts this port's reads that the master ran in the last minute, by MasterReadReason.Reason.
	OnMaster map[string]uint64 `json:"on_master,omitempty"`
}

// MasterReadReason counts the reads of all splitting ports that the master ran in the last minute for one reason.
type MasterReadReason struct {
	// Reason is a name such as "transaction". Later releases can add names.
	Reason string `json:"reason"`
	Reads  uint64 `json:"reads"`
	Cause  string `json:"cause,omitempty"`
	Remedy string `json:"remedy,omitempty"`
}

// MasterRead is the part of a MasterReadReason that belongs to one statement.
type MasterRead struct {
	Reason string `json:"reason"`
	Schema string `json:"schema,omitempty"`
	// Statement has no literals, and at most 1,000 bytes. Long lists of columns are omitted. It is empty in the entry
	// for statements beyond a limit.
	Statement string `json:"statement,omitempty"`
	// Fingerprint is a hash of the whole statement without its literals.
	Fingerprint string `json:"fingerprint,omitempty"`
	// Digest is that of the most expensive statement of TopSQL with the same fingerprint, if there is one yet.
	Digest string `json:"digest,omitempty"`
	Reads  uint64 `json:"reads"`
}

// ReadShare is one member's share of the reads that all splitting ports received in the last
// minute.
type ReadShare struct {
	ID    paxos.NodeID `json:"id"`
	Reads uint64       `json:"reads"`
	// Share is between 0 and 1.
	Share float64 `json:"share"`
}
