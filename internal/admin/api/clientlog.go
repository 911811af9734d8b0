package api

import (
	"fmt"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/platform/rowdata"
	"github.com/phxsql/phxsql/paxos"
)

// MaxClientRecords is the maximum of ClientLogQuery.Limit.
const MaxClientRecords = 1000

// ClientLogQuery selects records of the slow query log or the access log. An empty field matches everything.
type ClientLogQuery struct {
	// From and To are inclusive bounds of the records' times. The API server converts Last to From.
	From time.Time     `json:"from,omitzero"`
	To   time.Time     `json:"to,omitzero"`
	Last time.Duration `json:"-"`
	User string        `json:"user,omitempty"`
	// MinTime selects the slow queries that took at least this long.
	MinTime time.Duration `json:"min_time_ns,omitempty"`
	// Schema selects a default database, and Digest the slow queries whose digest begins with it.
	Schema string `json:"schema,omitempty"`
	Digest string `json:"digest,omitempty"`
	// Search selects the statements that contain this text, in any case.
	Search string `json:"search,omitempty"`
	// Slowest orders slow queries by their duration, longest first.
	Slowest bool `json:"-"`
	// Group returns a RecordGroup for each digest and database. The greatest total time comes first, unless Slowest is set.
	Group bool `json:"-"`
	// Limit selects only this many records: the newest, or with Slowest or Group the first. With these, 0 means MaxClientRecords.
	Limit int `json:"limit,omitempty"`
}

func (q *ClientLogQuery) params() []param {
	return []param{
		{"from", &q.From}, {"to", &q.To}, {"last", &q.Last}, {"user", &q.User}, {"min_time", &q.MinTime}, {"limit", &q.Limit},
		{"schema", &q.Schema}, {"digest", &q.Digest}, {"search", &q.Search}, {"slowest", &q.Slowest}, {"group", &q.Group},
	}
}

func (q *ClientLogQuery) check() error {
	if q.Last > 0 && !q.From.IsZero() {
		return BadRequest("bad_request", "last and from are mutually exclusive", "")
	}
	if q.Last > 0 {
		q.From, q.Last = time.Now().Add(-q.Last), 0
	}
	return q.Check()
}

// Check validates the query.
func (q *ClientLogQuery) Check() error {
	switch {
	case !q.To.IsZero() && q.To.Before(q.From):
		return BadRequest("bad_range", fmt.Sprintf("from %s is after to %s", q.From.Format(time.RFC3339), q.To.Format(time.RFC3339)), "")
	case q.Limit < 0 || q.Limit > MaxClientRecords:
		return BadRequest("bad_request", fmt.Sprintf("limit is %d, must be between 1 and %d, or 0 for all records", q.Limit, MaxClientRecords), "")
	case strings.Trim(strings.ToLower(q.Digest), "0123456789abcdef") != "":
		return BadRequest("bad_request", "a digest has only hexadecimal digits", "'phxsql slow-log --group' lists the digests")
	case q.MinTime < 0:
		return BadRequest("bad_request", "the minimum time must not be negative", "")
	}
	return nil
}

// ClientRecord is a line of the connection log, the slow query log or the access log.
type ClientRecord struct {
	// Time is when the event ended, by the clock of Node. It must remain the first field.
	Time time.Time `json:"time"`
	// Event is login, refused or end for a connection, and otherwise one of the Record constants.
	Event string `json:"event"`
	// Count is the number of dropped records, for the event left_out, or of statements, for the event group.
	Count uint64 `json:"count,omitempty"`
	// Node is the member that has written the record.
	Node   paxos.NodeID `json:"node"`
	Port   string       `json:"port,omitempty"`   // rw or ro
	Split  bool         `json:"split,omitempty"`  // the client uses the splitting port, whose Port is rw
	Client string       `json:"client,omitempty"` // address and port
	User   string       `json:"user,omitempty"`
	Schema string       `json:"schema,omitempty"`
	TLS    *bool        `json:"tls,omitempty"`
	Plugin string       `json:"plugin,omitempty"`
	// Session is as in Session.Name.
	Session   string   `json:"session,omitempty"`
	Connected *Seconds `json:"connected_seconds,omitempty"`

	// Server is the member whose mysqld has run a slow query, if that is known.
	Server       paxos.NodeID `json:"server,omitempty"`
	Seconds      float64      `json:"seconds,omitempty"`
	RowsSent     uint64       `json:"rows_sent,omitempty"`
	RowsAffected uint64       `json:"rows_affected,omitempty"`

	// Outcome is ok, error, denied or unknown for a statement. Code is MySQL's error code.
	Outcome string `json:"outcome,omitempty"`
	Code    uint16 `json:"code,omitempty"`
	// Reason explains a refused login, the end of a session, or the event incomplete.
	Reason string `json:"reason,omitempty"`
	// GTID is the set of transactions that the statement's command has committed.
	GTID string `json:"gtid,omitempty"`
	// Statement has no values of rows. For a slow query, it repeats Normalized, and occurs only in responses.
	Statement rowdata.Value `json:"statement,omitempty"`
	// Normalized is a slow query without its literals and comments.
	Normalized string `json:"normalized,omitempty"`
	// NormalizedSummary is the beginning of Normalized without its long lists of columns, if it has any.
	NormalizedSummary string `json:"normalized_summary,omitempty"`
	// Digest is equal for slow queries that differ only in their values and spelling. It occurs only in responses.
	Digest string `json:"digest,omitempty"`
	// TotalSeconds is the duration of all statements of a group.
	TotalSeconds float64 `json:"total_seconds,omitempty"`
}

// The events of a ClientRecord.
const (
	RecordQuery   = "query"   // a slow statement
	RecordPrepare = "prepare" // the slow preparation of a statement
	RecordGroup   = "group"   // the slowest statement of a group, with Count and TotalSeconds; only in responses

	RecordDDL     = "ddl"
	RecordAccount = "account"
	RecordWrite   = "write"
	RecordCommit  = "commit"  // any other statement that has committed changes
	RecordOther   = "other"   // any other command that was denied
	RecordUnknown = "unknown" // a command that the proxy could not read completely

	RecordStarted = "started" // the access log was enabled, or access_log.writes has changed
	RecordStopped = "stopped"

	RecordLeftOut = "left_out" // only in files
	// RecordIncomplete occurs only in responses. It says why records of Node may be missing.
	RecordIncomplete = "incomplete"
)

// The outcomes of a statement.
const (
	OutcomeOK      = "ok"
	OutcomeError   = "error"
	OutcomeDenied  = "denied"
	OutcomeUnknown = "unknown"
)
