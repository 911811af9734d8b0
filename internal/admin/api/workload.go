package api

import (
	"time"

	"github.com/phxsql/phxsql/internal/platform/rowdata"
	"github.com/phxsql/phxsql/paxos"
)

// StatementLoad describes the statements that a member's clients have finished in the last few seconds,
// on whichever server.
type StatementLoad struct {
	// LatencyMS estimates the 95th percentile of their duration, in milliseconds. It is 0 if none has finished.
	LatencyMS float64 `json:"latency_ms"`
	Errors    float64 `json:"errors_per_second"`
}

// SessionLoad describes the sessions and transactions in a member's mysqld, without the node's own.
type SessionLoad struct {
	// Running counts the sessions that execute a statement, except those that are Waiting for a lock.
	Running int `json:"running"`
	Waiting int `json:"waiting"`
	// OldestTransaction is the age of the oldest open InnoDB transaction, or 0 if there is none. It is absent if unknown.
	OldestTransaction *int64 `json:"oldest_transaction_seconds,omitempty"`
	// HistoryLength is the length of InnoDB's history list, which grows while a transaction delays the purge.
	HistoryLength uint64  `json:"history_length"`
	Deadlocks     float64 `json:"deadlocks_per_second"`
}

// ErrorCount is the number of statements that have failed with a MySQL error. Code 0 stands for all unlisted codes.
type ErrorCount struct {
	Code  uint16 `json:"code"`
	Count uint64 `json:"count"`
}

// Deadlock is a deadlock that InnoDB has resolved.
type Deadlock struct {
	Member paxos.NodeID `json:"member"`
	// Time is when the member noticed it.
	Time         time.Time             `json:"time"`
	Transactions []DeadlockTransaction `json:"transactions"`
}

// DeadlockTransaction is one party to a Deadlock.
type DeadlockTransaction struct {
	Connection uint32        `json:"connection"`
	Statement  rowdata.Value `json:"statement,omitempty"`
	RolledBack bool          `json:"rolled_back"`
}
