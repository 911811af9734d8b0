package api

import "github.com/phxsql/phxsql/paxos"

// SplitReads counts the reads of the clients of one member's splitting port.
type SplitReads struct {
	// Reads is the number of reads since the member's agent started. FollowerReads is the part that
	// followers have served.
	Reads         uint64 `json:"reads"`
	FollowerReads uint64 `json:"follower_reads"`
	// Recent is the number of reads in the last minute, by the member that has served them.
	Recent map[paxos.NodeID]uint64 `json:"recent,omitempty"`
}

// ReadShare is what one member has served of the reads on all splitting ports in the last minute.
type ReadShare struct {
	ID    paxos.NodeID `json:"id"`
	Reads uint64       `json:"reads"`
	// Share is between 0 and 1.
	Share float64 `json:"share"`
}
