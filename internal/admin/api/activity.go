package api

import (
	"fmt"
	"time"

	"github.com/phxsql/phxsql/paxos"
)

// TimeRange includes From and excludes To.
type TimeRange struct {
	From time.Time `json:"from"`
	To   time.Time `json:"to"`
}

// Load is the load on one member's mysqld during the last few seconds.
type Load struct {
	// Queries is the number of client statements per second.
	Queries float64 `json:"queries_per_second"`
	// Connections is the number of client sessions on this member's mysqld.
	Connections int `json:"connections"`
	// CommitMS is MemberStatus.Commit in milliseconds; 0 if there were no commits.
	CommitMS float64 `json:"commit_ms"`
}

// History is a time series of the members' load.
type History struct {
	TimeRange
	Step Seconds `json:"step_seconds"`
	// Points are in order of time. Steps without a measurement are absent.
	Points []HistoryPoint `json:"points"`
}

// HistoryPoint describes the members that were reachable in the step that starts at Time.
type HistoryPoint struct {
	Time    time.Time    `json:"time"`
	Members []MemberLoad `json:"members"`
}

// MemberLoad has the mean of Queries in a step, the minimum of DiskFree and the maxima of the rest.
type MemberLoad struct {
	ID paxos.NodeID `json:"id"`
	Load
	Lag      Seconds `json:"lag_seconds"`
	DiskFree int64   `json:"disk_free_bytes"`
}

// TopSQL ranks statements by their total execution time.
type TopSQL struct {
	// TimeRange is the requested one, extended to whole steps.
	TimeRange
	Step       Seconds          `json:"step_seconds"`
	Statements []StatementStats `json:"statements"`
	// Incomplete describes the members whose statements are missing, in all or part of the range.
	Incomplete []string `json:"incomplete,omitempty"`
}

// Statement identifies statements that differ only in their literals.
type Statement struct {
	Schema string `json:"schema"`
	// Digest is empty for the sum of all statements that are not listed.
	Digest string `json:"digest"`
	// Text has no literals. It is truncated at 1,000 bytes.
	Text string `json:"text"`
	// System marks statements that only monitor or configure the server, such as the node's own.
	System bool `json:"system,omitempty"`
}

// StatementTotals are sums over the executions that ended in a time range.
type StatementTotals struct {
	Executions   uint64  `json:"executions"`
	Seconds      float64 `json:"seconds"`
	LockSeconds  float64 `json:"lock_seconds"`
	RowsExamined uint64  `json:"rows_examined"`
	RowsSent     uint64  `json:"rows_sent"`
	RowsAffected uint64  `json:"rows_affected"`
	Errors       uint64  `json:"errors"`
	// FullScans counts the executions that used no index.
	FullScans uint64 `json:"full_scans"`
}

// StatementStats is one line of TopSQL.
type StatementStats struct {
	Statement
	StatementTotals
	Members []paxos.NodeID `json:"members"`
	// Series has the execution time in seconds for each step.
	Series []float64 `json:"series"`
}

// SessionQuery selects sessions.
type SessionQuery struct {
	// Filter is a substring of the user name, the schema or the client address.
	Filter string `json:"filter"`
	Limit  int    `json:"limit"`
}

// ActiveSessions lists sessions in this order: those that block others, those that wait for a lock,
// running statements, idle transactions, and idle sessions.
type ActiveSessions struct {
	Sessions []ActiveSession `json:"sessions"`
	// The counts cover all sessions, whatever the filter and the limit.
	Total   int `json:"total"`
	Running int `json:"running"`
	Waiting int `json:"waiting"`
	// Incomplete describes the members whose sessions or locks are not known.
	Incomplete []string `json:"incomplete,omitempty"`
}

// ActiveSession is a session with its transaction and its locks. The Statement of an idle session in
// a transaction is its last one.
type ActiveSession struct {
	Session
	// Internal marks threads of the server or the node. They are listed if they block or wait.
	Internal bool `json:"internal,omitempty"`
	// Normalized is Statement without literals.
	Normalized string `json:"normalized,omitempty"`
	// Transaction is the age of the open InnoDB transaction in seconds, if there is one.
	Transaction *int64 `json:"transaction_seconds,omitempty"`
	// Lock is what the session waits for: row, metadata, global or user. Object names a metadata lock's object.
	Lock   string `json:"lock,omitempty"`
	Object string `json:"object,omitempty"`
	// BlockedBy names up to five sessions on the same server. 0 is a prepared XA transaction without a session.
	BlockedBy []uint32 `json:"blocked_by,omitempty"`
	// Blocks counts the sessions that wait for this one.
	Blocks int `json:"blocks,omitempty"`
	// Suspect marks a transaction that may block others. It is used when there are too many waiting
	// sessions to look up the blocker of each.
	Suspect bool `json:"suspect,omitempty"`
	// Progress is that of an ALTER TABLE, from 0 to 1.
	Progress *float64 `json:"progress,omitempty"`
}

const (
	// HistoryLength is how far back History and TopSQL reach.
	HistoryLength = 24 * time.Hour
	// MaxActiveSessions is the limit of SessionQuery.Limit, and its default.
	MaxActiveSessions = 200
)

func (q *SessionQuery) params() []param { return []param{{"filter", &q.Filter}, {"limit", &q.Limit}} }

func (q *SessionQuery) check() error { //nolint:unparam // implements queryRequest
	if q.Limit == 0 || q.Limit > MaxActiveSessions {
		q.Limit = MaxActiveSessions
	}
	return nil
}

// RangeQuery selects a time range by From and To, or by Last. The default is the last five minutes. A
// handler receives it with From and To set, and limited to HistoryLength before now.
type RangeQuery struct {
	TimeRange
	// Last is the length of the range that ends at To.
	Last *time.Duration
}

func (q *RangeQuery) params() []param {
	return []param{{"from", &q.From}, {"to", &q.To}, {"last", &q.Last}}
}

func (q *RangeQuery) check() error { return q.resolve(time.Now()) }

func (q *RangeQuery) resolve(now time.Time) error {
	if q.To.IsZero() || q.To.After(now) {
		q.To = now
	}
	last := 5 * time.Minute
	if q.Last != nil {
		if last = *q.Last; last <= 0 || !q.From.IsZero() {
			return BadRequest("bad_request", fmt.Sprintf("last is %q: use a duration such as 5m, without from", last), "")
		}
	}
	if q.From.IsZero() {
		q.From = q.To.Add(-last)
	}
	if oldest := now.Add(-HistoryLength); q.From.Before(oldest) {
		q.From = oldest
	}
	if !q.From.Before(q.To) {
		return BadRequest("bad_range", "the time range is empty or outside the last 24 hours", "")
	}
	q.From, q.To = q.From.UTC(), q.To.UTC()
	return nil
}
