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
}

// ReadShare is one member's share of the reads that all splitting ports received in the last
// minute.
type ReadShare struct {
	ID    paxos.NodeID `json:"id"`
	Reads uint64       `json:"reads"`
	// Share is between 0 and 1.
	Share float64 `json:"share"`
}
