package api

import (
	"time"

	"github.com/phxsql/phxsql/internal/platform/rowdata"
	"github.com/phxsql/phxsql/paxos"
)

// NoSchema is the schema name that is used for a statement that ran without a default database.
const NoSchema = "-"

// StatementQuery selects a statement of TopSQL and a time range.
type StatementQuery struct {
	RangeQuery
	// Digest is a digest, or at least its first four digits.
	Digest string
	// Schema is the statement's default database, or NoSchema. If Schema is empty, the database in
	// which the statement has the most execution time is selected.
	Schema string
}

func (q *StatementQuery) params() []param {
	return append(q.RangeQuery.params(), param{"digest", &q.Digest}, param{"schema", &q.Schema})
}

// StatementDetail describes one statement during a time range.
type StatementDetail struct {
	// TimeRange is the requested range, extended to whole time steps.
	TimeRange
	Step Seconds `json:"step_seconds"`
	StatementStats
	// Counts holds the number of executions for each time step.
	Counts []uint64 `json:"counts"`
	// ExaminedPerSent is the number of rows examined for each row sent, if any were sent.
	ExaminedPerSent *float64 `json:"examined_per_sent,omitempty"`
	// Latency is omitted if no execution in the time range was measured.
	Latency *Percentiles `json:"latency,omitempty"`
	// OtherSchemas lists the other default databases in which the statement has run, or NoSchema.
	OtherSchemas []string `json:"other_schemas,omitempty"`
	// Incomplete describes the members whose statistics are missing for all or part of the time
	// range.
	Incomplete []string `json:"incomplete,omitempty"`
}

// Percentiles describes the duration of a statement's executions in seconds. Each value is the
// upper bound of a histogram bucket, and exceeds the exact value by at most 26%. The exception is
// the first bucket: all durations up to 10 µs are reported as 10 µs.
type Percentiles struct {
	// Executions is the number of executions on which the percentiles are based. A member records
	// histograms only for the statements that currently take the most time.
	Executions uint64  `json:"executions"`
	P50        float64 `json:"p50_seconds"`
	P95        float64 `json:"p95_seconds"`
	P99        float64 `json:"p99_seconds"`
	Max        float64 `json:"max_seconds"`
}

// PlanQuery selects a statement by its complete digest and its default database.
type PlanQuery struct {
	Digest string `json:"digest"`
	Schema string `json:"schema"`
}

func (q *PlanQuery) params() []param { return []param{{"digest", &q.Digest}, {"schema", &q.Schema}} }

func (q *PlanQuery) check() error {
	if q.Digest == "" {
		return BadRequest("bad_digest", "digest is missing", "give the complete digest of a statement")
	}
	return nil
}

// StatementPlan holds a sample of a statement, taken from a recent execution, and the query plan
// that MySQL would choose for the sample now.
type StatementPlan struct {
	// Member is the member that has run the sample and made the plan.
	Member        paxos.NodeID  `json:"member,omitempty"`
	Sample        rowdata.Value `json:"sample,omitempty"`
	SampleTime    time.Time     `json:"sample_time,omitzero"`
	SampleSeconds float64       `json:"sample_seconds,omitempty"`
	Rows          []PlanRow     `json:"rows,omitempty"`
	// AsSelect is true if Rows describes the SELECT that finds the rows of an UPDATE or a DELETE.
	AsSelect bool `json:"as_select,omitempty"`
	// Unexplained is the reason why there is no plan in Rows. Error is the server's error, if
	// EXPLAIN has failed.
	Unexplained string          `json:"unexplained,omitempty"`
	Error       rowdata.Message `json:"error,omitempty"`
	// Incomplete describes the members that could not be asked, if no sample was found.
	Incomplete []rowdata.Message `json:"incomplete,omitempty"`
}

// PlanRow is a row of EXPLAIN FORMAT=TRADITIONAL. Unlike the other EXPLAIN formats, this format
// does not reveal the literal values in the statement.
type PlanRow struct {
	SelectType   string  `json:"select_type"`
	Table        string  `json:"table"`
	Partitions   string  `json:"partitions"`
	Type         string  `json:"type"`
	PossibleKeys string  `json:"possible_keys"`
	Key          string  `json:"key"`
	Ref          string  `json:"ref"`
	Rows         uint64  `json:"rows"`
	Filtered     float64 `json:"filtered"`
	Extra        string  `json:"extra"`
}
