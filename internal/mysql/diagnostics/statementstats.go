package diagnostics

import (
	"context"
	"database/sql"
	"errors"
	"math"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/phxsql/phxsql/internal/mysql/logtext"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
)

// ErrNoDigests is returned if the server collects no statement statistics.
var ErrNoDigests = errors.New("statement digests are disabled: see the performance_schema options in engine.options")

// maxDigests limits the number of digests that are read, in case performance_schema_digests_size is
// larger.
const maxDigests = 20_000

// PreparedDigest is the placeholder digest of a row that Sessions.Digests adds, with the totals of
// all prepared statements. The row is needed on MySQL 8, which records no digests for prepared
// statements.
const PreparedDigest = "prepared"

// OwnSchema is the default database that the agent selects before it accesses client tables. MySQL
// records the default database with each statement digest, so this name marks a digest as the
// agent's rather than a client's.
const OwnSchema = "performance_schema"

// Digest is a row of events_statements_summary_by_digest. Its sums wrap around at 2^64.
type Digest struct {
	Schema string
	// Digest is empty in the overflow row, which sums the statements that did not fit into the
	// table.
	Digest string
	// Text is the normalized statement. It is set only if the statement ran within the duration
	// that was passed to Sessions.Digests.
	Text string
	// FirstSeen is the Unix time at which the row's sums began to accumulate, or 0 if that time is
	// unknown.
	FirstSeen float64
	// ReadOnly is set if the server had read_only set when the row was read.
	ReadOnly bool
	// Latency is the latency histogram. Sessions.Digests leaves it nil; Sessions.Latency reads it.
	Latency *Latency

	Count, Picoseconds, LockPicoseconds                     uint64
	RowsExamined, RowsSent, RowsAffected, Errors, FullScans uint64
}

// NamesInDoubt reports whether each execution has failed before it read a row. A name in the statement may then be a
// value without its quotes, so Text omits such names.
func (d Digest) NamesInDoubt() bool { return d.Errors >= d.Count && d.RowsExamined == 0 }

// Digests returns the statement statistics. Texts are included only for statements that ran within
// the given duration. MySQL 8 has no digests for prepared statements of the binary protocol, so
// their totals are added as one extra row.
func (s Queries) Digests(ctx context.Context, recent time.Duration) (all []Digest, err error) {
	err = s.QueryRows(ctx, "read statement digests", `SELECT COALESCE(schema_name, ''), COALESCE(digest, ''),
			IF(last_seen >= NOW() - INTERVAL ? SECOND, COALESCE(LEFT(digest_text, ?), ''), ''), UNIX_TIMESTAMP(first_seen), @@GLOBAL.read_only,
			count_star, sum_timer_wait, sum_lock_time, sum_rows_examined, sum_rows_sent, sum_rows_affected, sum_errors, sum_no_index_used
		FROM performance_schema.events_statements_summary_by_digest
		UNION ALL SELECT '', '`+PreparedDigest+`', 'EXECUTE (all prepared statements)', 0, FALSE,
			count_star, sum_timer_wait, sum_lock_time, sum_rows_examined, sum_rows_sent, sum_rows_affected, sum_errors, sum_no_index_used
		FROM performance_schema.events_statements_summary_global_by_event_name WHERE @@version LIKE '8.%' AND event_name = 'statement/com/Execute'
		LIMIT ?`, []any{int64(recent.Seconds()) + 1, logtext.MaxLength, maxDigests}, func(row *sql.Rows) error {
		var d Digest
		err := row.Scan(&d.Schema, &d.Digest, &d.Text, &d.FirstSeen, &d.ReadOnly,
			&d.Count, &d.Picoseconds, &d.LockPicoseconds, &d.RowsExamined, &d.RowsSent, &d.RowsAffected, &d.Errors, &d.FullScans)
		if d.NamesInDoubt() {
			d.Text = logtext.FailedDigest(d.Text)
		}
		all = append(all, d)
		return err
	})
	// An empty result means that digests are disabled, because enabled digests include at least the
	// agent's own statements.
	if err == nil && len(all) == 0 {
		err = ErrNoDigests
	}
	return all, err
}

// Latency counts executions by duration, in ten buckets for each power of ten; see LatencyBound.
type Latency [91]uint64

// LatencyBound returns the upper bound of a bucket of Latency in seconds.
func LatencyBound(bucket int) float64 { return 1e-5 * math.Pow(10, float64(bucket)/10) }

// Latency returns the latency histogram of the statements with the given digest, counted since
// Digest.FirstSeen. The server has 450 buckets, the first of which ends at 10 µs. Each bucket of
// the result merges five of them.
func (s Queries) Latency(ctx context.Context, schema, digest string) (*Latency, error) {
	var l Latency
	where, args := byDigest(schema, digest)
	err := s.QueryRows(ctx, "read a latency histogram", `SELECT bucket_number, count_bucket
		FROM performance_schema.events_statements_histogram_by_digest WHERE count_bucket > 0 AND `+where, args, func(row *sql.Rows) error {
		var bucket, n uint64
		err := row.Scan(&bucket, &n)
		l[min((bucket+4)/5, uint64(len(l)-1))] += n
		return err
	})
	if err != nil {
		return nil, err
	}
	return &l, nil
}

// byDigest returns a condition that selects one digest through the index of a digest table.
func byDigest(schema, digest string) (where string, args []any) {
	if schema == "" {
		return "schema_name IS NULL AND digest = ?", []any{digest}
	}
	return "schema_name = ? AND digest = ?", []any{schema, digest}
}

// Sample is an example statement that the server has recorded for a digest (QUERY_SAMPLE_TEXT).
type Sample struct {
	Schema, Digest string
	// Text is the client's statement with its literals. Normalized is the digest text.
	Text, Normalized string
	// Truncated is set if Text may be only the beginning of the statement.
	Truncated bool
	Seen      time.Time
	Seconds   float64
}

// Sample returns the sample of a digest. Its Text is empty if the server has none.
func (s Queries) Sample(ctx context.Context, schema, digest string) (Sample, error) {
	x := Sample{Schema: schema, Digest: digest}
	where, args := byDigest(schema, digest)
	err := s.QueryRows(ctx, "read a sample statement", `SELECT query_sample_text, digest_text,
			LENGTH(query_sample_text) + 4 > @@GLOBAL.performance_schema_max_sql_text_length,
			UNIX_TIMESTAMP(query_sample_seen), query_sample_timer_wait / 1e12
		FROM performance_schema.events_statements_summary_by_digest WHERE query_sample_text IS NOT NULL AND `+where, args, func(row *sql.Rows) error {
		var seen float64
		err := row.Scan(&x.Text, &x.Normalized, &x.Truncated, &seen, &x.Seconds)
		x.Seen = time.UnixMilli(int64(seen * 1000)).UTC()
		return err
	})
	return x, err
}

// ResetDigests truncates events_statements_summary_by_digest, because a full table records no new
// statements. It does nothing unless Config.OwnsDigests is set, because other tools may rely on the
// table's sums.
func (s Queries) ResetDigests(ctx context.Context) error {
	if !s.Config().OwnsDigests {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, sqladmin.QueryTimeout)
	defer cancel()
	return s.Exec(ctx, "reset statement digests", "TRUNCATE TABLE performance_schema.events_statements_summary_by_digest")
}

// CurrentStatement is the running statement of a session, or its last one.
type CurrentStatement struct {
	// Text is truncated to sqladmin.MaxStatement characters. Normalized is the whole digest text.
	Text, Normalized string
	Digest           string
	// Completed and Estimated are the finished and the total work units of an ALTER TABLE.
	Completed, Estimated uint64
}

// CurrentStatements returns the current statement of each given session, by connection ID. It needs
// the Performance Schema.
func (s Queries) CurrentStatements(ctx context.Context, ids []uint32) (map[uint32]CurrentStatement, error) {
	all := map[uint32]CurrentStatement{}
	if len(ids) == 0 {
		return all, nil
	}
	args := []any{sqladmin.MaxStatement}
	for _, id := range ids {
		args = append(args, id)
	}
	err := s.QueryRows(ctx, "list current statements", `SELECT t.processlist_id, COALESCE(LEFT(e.sql_text, ?), ''), COALESCE(e.digest_text, ''),
			COALESCE(e.digest, ''), COALESCE(s.work_completed, 0), COALESCE(s.work_estimated, 0), e.errors > 0 AND e.rows_examined = 0
		FROM performance_schema.threads t
		STRAIGHT_JOIN performance_schema.events_statements_current e ON e.thread_id = t.thread_id AND e.nesting_event_level = 0
		LEFT JOIN performance_schema.events_stages_current s ON s.thread_id = t.thread_id AND s.end_event_id IS NULL
		WHERE t.processlist_id IN (?`+strings.Repeat(", ?", len(ids)-1)+")", args, func(row *sql.Rows) error {
		var id uint32
		var c CurrentStatement
		var namesInDoubt bool
		err := row.Scan(&id, &c.Text, &c.Normalized, &c.Digest, &c.Completed, &c.Estimated, &namesInDoubt)
		if namesInDoubt {
			c.Normalized = logtext.FailedDigest(c.Normalized)
		}
		all[id] = c
		return err
	})
	return all, err
}

// maxProcessText is the length in bytes at which the process list may have truncated a statement.
const maxProcessText = 65535 - utf8.UTFMax

// RunningTexts returns the statements that the given sessions are running, by connection ID. It omits those
// that are too long for the process list.
func (s Queries) RunningTexts(ctx context.Context, ids []uint32) (map[uint32]string, error) {
	all := map[uint32]string{}
	if len(ids) == 0 {
		return all, nil
	}
	args := []any{maxProcessText}
	for _, id := range ids {
		args = append(args, id)
	}
	err := s.QueryRows(ctx, "list running statements", `SELECT id, info FROM information_schema.processlist
		WHERE LENGTH(info) < ? AND id IN (?`+strings.Repeat(", ?", len(ids)-1)+")", args, func(row *sql.Rows) error {
		var id uint32
		var text string
		err := row.Scan(&id, &text)
		all[id] = text
		return err
	})
	return all, err
}

// DigestSize returns the number of bytes after which the server truncates a digest or its text.
func (s Queries) DigestSize(ctx context.Context) (int, error) {
	var computed, stored int
	err := s.QueryRow(ctx, "read the length of digests", "SELECT @@max_digest_length, @@performance_schema_max_digest_length", &computed, &stored)
	return min(computed, stored), err
}

// DigestTexts returns the whole texts of a few digests that begin with the given hexadecimal digits.
func (s Queries) DigestTexts(ctx context.Context, prefix string) (map[string]string, error) {
	all := map[string]string{}
	err := s.QueryRows(ctx, "read digest texts", `SELECT digest, digest_text FROM performance_schema.events_statements_summary_by_digest
		WHERE digest LIKE ? AND digest_text IS NOT NULL LIMIT 64`, []any{prefix + "%"}, func(row *sql.Rows) error {
		var digest, text string
		err := row.Scan(&digest, &text)
		all[digest] = text
		return err
	})
	return all, err
}
