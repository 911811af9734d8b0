package api

import (
	"fmt"
	"time"

	"github.com/phxsql/phxsql/paxos"
)

// TimeRange is a period of time that includes From and excludes To.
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
	// CommitMS is the 95th percentile of the master's wait for a quorum, in milliseconds; see
	// MemberStatus.Commit. It is 0 if there were no commits.
	CommitMS float64 `json:"commit_ms"`
	// Resources is absent on a witness, and while mysqld is not running.
	Resources *Resources `json:"resources,omitempty"`
	// Sessions is absent while mysqld does not respond.
	Statements *StatementLoad `json:"statements,omitempty"`
	Sessions   *SessionLoad   `json:"sessions,omitempty"`
}

// History is a time series of the members' load.
type History struct {
	TimeRange
	Step Seconds `json:"step_seconds"`
	// Points holds one point per time step, oldest first. Steps without a measurement are omitted.
	Points []HistoryPoint `json:"points"`
}

// HistoryPoint holds the load of each member that was reachable during the time step that starts at
// Time.
type HistoryPoint struct {
	Time    time.Time    `json:"time"`
	Members []MemberLoad `json:"members"`
}

// MemberLoad is one member's load during one time step of a History. Queries and Resources are
// averages over the step. DiskFree is the lowest value in the step, and all other measurements are
// the highest.
type MemberLoad struct {
	ID paxos.NodeID `json:"id"`
	Load
	Lag      Seconds `json:"lag_seconds"`
	DiskFree int64   `json:"disk_free_bytes"`
}

// TopSQL ranks statements by their total execution time.
type TopSQL struct {
	// TimeRange is the requested range, extended to whole time steps.
	TimeRange
	Step       Seconds          `json:"step_seconds"`
	Statements []StatementStats `json:"statements"`
	// MasterReads lists the most frequent statements behind Status.MasterReads. It covers the last minute,
	// whatever the time range is.
	MasterReads []MasterRead `json:"master_reads,omitempty"`
	// Incomplete describes the members whose statements are missing for all or part of the time
	// range.
	Incomplete []string `json:"incomplete,omitempty"`
}

// Statement identifies a group of SQL statements that differ only in their literals.
type Statement struct {
	Schema string `json:"schema"`
	// Digest is MySQL's statement digest. It is empty in the entry that sums up all unlisted
	// statements.
	Digest string `json:"digest"`
	// Text is the statement with its literals removed, truncated to 1,000 bytes.
	Text string `json:"text"`
	// Truncated is true if Text may be only the beginning of the statement.
	Truncated bool `json:"truncated,omitempty"`
	// Summary is the beginning of the statement without its long lists of columns, if it has any.
	Summary string `json:"summary,omitempty"`
	// Fingerprint stands for the whole text if Text is truncated; see MasterRead.Fingerprint.
	Fingerprint string `json:"fingerprint,omitempty"`
	// System is true for statements that only monitor or configure the server, such as the agent's
	// own queries. It is also true for statements that replication executes. System statements have
	// no Schema.
	System bool `json:"system,omitempty"`
}

// StatementTotals holds a statement's statistics, summed over all its executions that ended in a
// time range.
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
	// Series holds the total execution time, in seconds, for each time step.
	Series []float64 `json:"series"`
}

// SessionQuery selects sessions.
type SessionQuery struct {
	// Filter is a substring of the user name, the schema or the client address.
	Filter string `json:"filter"`
	Limit  int    `json:"limit"`
}

// ActiveSessions lists sessions in this order: blocking sessions, sessions that wait for a lock,
// sessions that run a statement, idle sessions in a transaction, and other idle sessions.
type ActiveSessions struct {
	Sessions []ActiveSession `json:"sessions"`
	// The following counts cover all sessions, regardless of the query's filter and limit.
	Total   int `json:"total"`
	Running int `json:"running"`
	Waiting int `json:"waiting"`
	// Deadlock is the latest deadlock that a running member has noticed.
	Deadlock *Deadlock `json:"last_deadlock,omitempty"`
	// Incomplete describes the members whose sessions or locks are not known.
	Incomplete []string `json:"incomplete,omitempty"`
}

// ActiveSession describes a session with its transaction and its locks. If the session is idle
// within a transaction, Statement is the last statement that it ran.
type ActiveSession struct {
	Session
	// Internal is true for a thread of mysqld or of the agent. Such threads are listed only if they
	// block a session or wait for a lock.
	Internal bool `json:"internal,omitempty"`
	// Normalized is Statement without literals.
	Normalized string `json:"normalized,omitempty"`
	// NormalizedSummary is like Summary, for Normalized.
	NormalizedSummary string `json:"normalized_summary,omitempty"`
	// Digest identifies the running statement for a rule. It is MySQL's digest, unless MySQL has none or has
	// computed it from only a part of the statement.
	Digest string `json:"digest,omitempty"`
	// Lock is the type of lock that the session waits for: row, metadata, global, flush or user. For a
	// metadata lock, Object names the locked object.
	Lock   string `json:"lock,omitempty"`
	Object string `json:"object,omitempty"`
	// BlockedBy lists the IDs of up to five sessions that block this session. The ID 0 stands for a
	// prepared XA transaction that has no session.
	BlockedBy []uint32 `json:"blocked_by,omitempty"`
	// Blockers holds the MEMBER:ID of each entry of BlockedBy.
	Blockers []string `json:"blockers,omitempty"`
	// Suspect is true if this session's transaction might be blocking other sessions. It is set
	// only when too many sessions are waiting for locks for the node to identify the exact blockers
	// in BlockedBy.
	Suspect bool `json:"suspect,omitempty"`
	// Progress is the completed fraction of a running ALTER TABLE, from 0 to 1.
	Progress *float64 `json:"progress,omitempty"`
}

const (
	// HistoryLength is how long the data for History and TopSQL is kept.
	HistoryLength = 24 * time.Hour
	// MaxActiveSessions is both the maximum and the default of SessionQuery.Limit.
	MaxActiveSessions = 200
)

func (q *SessionQuery) params() []param { return []param{{"filter", &q.Filter}, {"limit", &q.Limit}} }

func (q *SessionQuery) check() error { //nolint:unparam // implements queryRequest
	if q.Limit == 0 || q.Limit > MaxActiveSessions {
		q.Limit = MaxActiveSessions
	}
	return nil
}

// RangeQuery selects a time range, either with the fields From and To or with the field Last. The
// default is the last five minutes. Before a handler sees the query, the API server fills in From
// and To, and clips the range to the last 24 hours (HistoryLength).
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
