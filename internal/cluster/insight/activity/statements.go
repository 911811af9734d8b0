package activity

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode/utf8"
	"unique"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/mysql/diagnostics"
	"github.com/phxsql/phxsql/internal/mysql/logtext"
	"github.com/phxsql/phxsql/internal/platform/display"
	"github.com/phxsql/phxsql/paxos"
)

const (
	// keptPerStep is the number of individual statements kept for a finished time step, and
	// keptOpen is the number kept for the current step. The remaining statements are aggregated.
	keptPerStep, keptOpen = 40, 400
	// maxListed limits the statements in a result.
	maxListed = 100
	maxText   = 1000
	// histogramsPerSample limits the statements whose latency is recorded in one sample.
	histogramsPerSample = 20
)

var statementResolutions = []resolution{{10 * time.Second, 5 * time.Minute}, {time.Minute, time.Hour}, {10 * time.Minute, api.HistoryLength}}

// systemStatement matches the digest text of statements that monitor or configure a server.
var systemStatement = regexp.MustCompile("(?i)^(SELECT ((IF \\( )?@@|`(WAIT_FOR_EXECUTED_GTID_SET|CONNECTION_ID|PS_THREAD_ID)`)|" +
	"(SHOW|SET|FLUSH|KILL|CLONE|INSTALL|GRANT|REVOKE|XA RECOVER) |(START|STOP|RESET) REPLICA|CHANGE REPLICATION|(CREATE|ALTER|DROP) (SYSTEM_)?USER )|" +
	"^USE `performance_schema`$|`(performance_schema|information_schema|mysql|sys)` \\.")

// proxyStatement matches the digest text of the statements that the proxy itself issues to inspect
// or set up a client's session, or to raise an error there. They run with the client's default database, so only their text
// identifies them.
var proxyStatement = regexp.MustCompile("^SIGNAL SQLSTATE \\? SET (MYSQL_ERRNO = \\? , )?MESSAGE_TEXT = |" +
	"^SET (@@SESSION |`session_track_|`collation_connection` = \\? , `character_set_c)|^SELECT " +
	regexp.QuoteMeta("/*+ MAX_EXECUTION_TIME (?) ") +
	"(SET_VAR \\( `sql_big_selects`|\\*/ (CAST \\( CON(VERT|CAT) |\\? LIMIT \\?$|`n` FROM JSON_TABLE))")

// appliedStatement matches the digest text of the statements that the replication applier executes.
// It lists no DML, because the applier receives row events, which have no digest.
var appliedStatement = regexp.MustCompile(
	`^(BEGIN|COMMIT|ROLLBACK|SAVEPOINT|XA|CREATE|ALTER|DROP|RENAME|TRUNCATE|GRANT|REVOKE|ANALYZE|OPTIMIZE|REPAIR|FLUSH)\b`)

// temporaryTable matches DDL for temporary tables. Such statements match appliedStatement too, but
// are never replicated.
var temporaryTable = regexp.MustCompile(`^(CREATE|DROP) TEMPORARY `)

// measures holds the statistics of one statement.
type measures struct {
	api.StatementTotals
	Latency histogram `json:"latency,omitempty"`
}

// totals holds the statistics of each statement during one time step. The keys are interned, so
// each statement text is stored only once.
type totals map[unique.Handle[api.Statement]]measures

func sum(a, b measures) measures {
	return measures{api.StatementTotals{
		Executions: a.Executions + b.Executions, Seconds: a.Seconds + b.Seconds, LockSeconds: a.LockSeconds + b.LockSeconds,
		RowsExamined: a.RowsExamined + b.RowsExamined, RowsSent: a.RowsSent + b.RowsSent, RowsAffected: a.RowsAffected + b.RowsAffected,
		Errors: a.Errors + b.Errors, FullScans: a.FullScans + b.FullScans,
	}, a.Latency.plus(b.Latency)}
}

// others returns the key under which a statement is counted if it is not listed individually. There
// are two of these catch-all keys: one for system statements, and one for the application's
// statements.
func others(s api.Statement) api.Statement { return api.Statement{System: s.System} }

// trimmed returns totals that list at most n statements individually, the most expensive ones. The
// remaining statements are added to catch-all entries, so the overall sums do not change. If t has
// more than n statements, at most n/4 system statements stay listed, so that they do not displace
// the application's statements.
func (t totals) trimmed(n int) totals {
	if len(t) <= n {
		return t
	}
	out, system := totals{}, n/4
	for _, s := range slices.SortedFunc(maps.Keys(t), func(a, b unique.Handle[api.Statement]) int { return cmp.Compare(t[b].Seconds, t[a].Seconds) }) {
		as, m := s, t[s]
		switch v := s.Value(); {
		case v.Digest == "":
		case n == 0, v.System && system == 0:
			as, m.Latency = unique.Make(others(v)), nil
		case v.System:
			n, system = n-1, system-1
		default:
			n--
		}
		out[as] = sum(out[as], m)
	}
	return out
}

type digestKey struct{ schema, digest string }

// statements derives statistics for each time step from the cumulative statement digests of one
// server.
type statements struct {
	// started is the start time of this agent process. If mysqld first saw a digest before that
	// time, an earlier agent process may already have recorded the digest's executions.
	started  time.Time
	last     map[digestKey]reading // nil before the first sample
	readOnly bool                  // whether the server was read-only at the last sample
	steps    [3]series[totals]     // one series for each element of statementResolutions
}

// reading holds the cumulative counters of a digest.
type reading struct {
	diagnostics.Digest
	// latency is nil unless the histogram has been read since the counters last changed.
	latency histogram
	derived derivedTexts
}

// derivedTexts holds the fields of api.Statement that need the whole text. They are kept between samples, because
// computing them is expensive.
type derivedTexts struct{ summary, fingerprint string }

// complete sets the derived fields of a statement.
func (t *derivedTexts) complete(s api.Statement, text string) api.Statement {
	if s.Digest == "" {
		return s
	}
	if *t == (derivedTexts{}) {
		t.summary = logtext.Summary(text)
		if s.Truncated {
			t.fingerprint = fingerprintOf(text)
		}
	}
	s.Summary, s.Fingerprint = t.summary, t.fingerprint
	return s
}

// before returns the baseline for a digest: the counters to subtract from its current counters.
// Normally these are the counters of the previous sample.
//
// In the agent's first sample, a digest that mysqld saw before the agent started is its own
// baseline. Its growth is then zero, so executions that an earlier agent process has recorded are
// not counted twice.
func (s *statements) before(d diagnostics.Digest) reading {
	if s.last == nil && !s.started.IsZero() && d.FirstSeen < float64(s.started.UnixMicro())/1e6 {
		return reading{Digest: d}
	}
	if last := s.last[digestKey{d.Schema, d.Digest}]; last.FirstSeen == d.FirstSeen && last.Count <= d.Count {
		return last
	}
	return reading{}
}

// busiest returns the application's digests that have taken the most time since the last sample.
// Latency histograms are read only for these digests, because each histogram has 450 rows.
func (s *statements) busiest(digests []diagnostics.Digest) []*diagnostics.Digest {
	took := map[*diagnostics.Digest]float64{}
	for i, d := range digests {
		if before := s.before(d); d.Count != before.Count && d.Digest != "" && d.Digest != diagnostics.PreparedDigest && !identify(d).System {
			took[&digests[i]] = difference(d, before.Digest).Seconds
		}
	}
	list := slices.SortedFunc(maps.Keys(took), func(a, b *diagnostics.Digest) int { return cmp.Compare(took[b], took[a]) })
	return list[:min(len(list), histogramsPerSample)]
}

// add records how the digests have changed since the last call. It returns true if the server's
// digest table has overflowed.
func (s *statements) add(now time.Time, digests []diagnostics.Digest) (full bool) {
	changed := totals{}
	last := make(map[digestKey]reading, len(digests))
	readOnly := false
	for _, d := range digests {
		before := s.before(d)
		// Treat the server as read-only if it was read-only in this sample or in the previous one.
		// The previous sample matters after a promotion: the first sample on the new master still
		// includes statements that the replication applier executed, and identify recognizes those
		// only on a read-only server.
		readOnly, d.ReadOnly = readOnly || d.ReadOnly, d.ReadOnly || s.readOnly
		latency := before.latency
		if d.Count != before.Count {
			if before.NamesInDoubt() { // the text changes with the first success
				before.derived = derivedTexts{}
			}
			id := unique.Make(before.derived.complete(identify(d), d.Text))
			m := measures{StatementTotals: difference(d, before.Digest)}
			if latency = pack(d.Latency); before.Count == 0 || before.latency != nil {
				m.Latency = latency.minus(before.latency)
			}
			changed[id], full = sum(changed[id], m), full || d.Digest == ""
		}
		d.Text, d.Latency = "", nil
		last[digestKey{d.Schema, d.Digest}] = reading{d, latency, before.derived}
	}
	s.last, s.readOnly = last, readOnly
	for i, r := range statementResolutions {
		step := s.steps[i].current(r, now)
		if *step == nil {
			*step = (totals{})
			if len(s.steps[i]) > 1 {
				finished := &s.steps[i][len(s.steps[i])-2].Value
				*finished = finished.trimmed(keptPerStep)
			}
		}
		for id, t := range changed {
			(*step)[id] = sum((*step)[id], t)
		}
		*step = step.trimmed(keptOpen)
	}
	return full
}

func identify(d diagnostics.Digest) api.Statement {
	if d.Text == "" {
		return api.Statement{}
	}
	text := strings.ToValidUTF8(display.Prefix(d.Text, maxText), "")
	s := api.Statement{Schema: d.Schema, Digest: d.Digest, Text: text, Truncated: truncated(text)}
	// On a read-only server, recognize the statements of the replication applier by their text.
	// Their default database does not identify them, because the applier uses the same default
	// database as the client that ran the statement on the master.
	applied := d.ReadOnly && appliedStatement.MatchString(text) && !temporaryTable.MatchString(text)
	if applied || d.Schema == diagnostics.OwnSchema || (d.Schema == "" && systemStatement.MatchString(text)) || proxyStatement.MatchString(text) {
		s.Schema, s.System = "", true
	}
	return s
}

// truncated reports whether a statement text appears to be truncated: it has maxText bytes, or up
// to three fewer because an incomplete last character was removed.
func truncated(text string) bool { return len(text) > maxText-utf8.UTFMax }

// difference returns how much a digest's counters have grown. It subtracts modulo 2^64, because the
// total time in picoseconds wraps around within days on a busy server.
func difference(d, before diagnostics.Digest) api.StatementTotals {
	return api.StatementTotals{
		Executions: d.Count - before.Count, Seconds: float64(d.Picoseconds-before.Picoseconds) / 1e12,
		LockSeconds:  float64(d.LockPicoseconds-before.LockPicoseconds) / 1e12,
		RowsExamined: d.RowsExamined - before.RowsExamined, RowsSent: d.RowsSent - before.RowsSent, RowsAffected: d.RowsAffected - before.RowsAffected,
		Errors: d.Errors - before.Errors, FullScans: d.FullScans - before.FullScans,
	}
}

// topQuery asks a member for its statement statistics in a time range. The range consists of whole
// time steps.
type topQuery struct {
	api.TimeRange
	Step time.Duration `json:"step_ns"`
	// Digest, if set, selects the statements whose digest begins with it.
	Digest string `json:"digest,omitempty"`
}

func newTopQuery(span api.TimeRange, now time.Time) topQuery {
	step := statementResolutions[finest(statementResolutions, span.From, now)].step
	return topQuery{TimeRange: api.TimeRange{From: span.From.Truncate(step), To: span.To.Add(step - 1).Truncate(step)}, Step: step}
}

// read returns the statement statistics for a time range. The second result is false if the query's
// time range or step length is not supported.
func (s *statements) read(q topQuery, member paxos.NodeID) ([]stats, bool) {
	i := slices.IndexFunc(statementResolutions, func(r resolution) bool { return r.step == q.Step })
	if i < 0 || q.To.Before(q.From) || !q.From.Equal(q.From.Truncate(q.Step)) || q.To.Sub(q.From) > 2*statementResolutions[i].length {
		return nil, false
	}
	return rankSteps(s.steps[i].within(statementResolutions[i], q.TimeRange), q, member), true
}

// rankSteps adds up the statement statistics of the given time steps, and returns the most
// expensive statements. The steps lie within the query's time range. Steps shorter than q.Step are
// combined: if q.Step is one minute, six 10-second steps form one value of the result.
func rankSteps(steps series[totals], q topQuery, member paxos.NodeID) []stats {
	all := ranking{}
	for _, step := range steps {
		at := step.Start.Sub(q.From) / q.Step
		for id, m := range step.Value {
			if !strings.HasPrefix(id.Value().Digest, q.Digest) {
				continue
			}
			x := all.of(id.Value(), q.steps())
			x.include(m)
			x.Members = []paxos.NodeID{member}
			x.Series[at] += m.Seconds
			if q.Digest != "" {
				x.Counts = extended(x.Counts, q.steps())
				x.Counts[at] += m.Executions
			}
		}
	}
	return all.top(2 * maxListed)
}

func (q topQuery) steps() int { return int((q.To.Sub(q.From) + q.Step - 1) / q.Step) }

// extended appends zeros to a list that is shorter than n.
func extended(list []uint64, n int) []uint64 {
	return append(list, make([]uint64, max(0, n-len(list)))...)
}

// stats extends api.StatementStats with a latency histogram and the executions per time step.
type stats struct {
	api.StatementStats
	Latency histogram `json:"latency,omitempty"`
	// Counts holds the executions in each time step, if the query has a digest.
	Counts []uint64 `json:"counts,omitempty"`
}

func (s *stats) measures() measures { return measures{s.StatementTotals, s.Latency} }

func (s *stats) include(m measures) {
	m = sum(s.measures(), m)
	s.StatementTotals, s.Latency = m.StatementTotals, m.Latency
}

// ranking adds up statistics by statement.
type ranking map[rankingKey]*stats

// rankingKey identifies a statement in a ranking. It omits the statement text, because members with
// different settings truncate the text differently.
type rankingKey struct {
	digestKey
	system bool
}

func (r ranking) of(s api.Statement, steps int) *stats {
	key := rankingKey{digestKey{s.Schema, s.Digest}, s.System}
	if r[key] == nil {
		r[key] = &stats{StatementStats: api.StatementStats{Statement: s, Series: make([]float64, steps)}}
	}
	return r[key]
}

func (r ranking) add(as api.Statement, s stats) {
	x := r.of(as, len(s.Series))
	x.include(s.measures())
	x.Members = slices.Compact(slices.Sorted(slices.Values(slices.Concat(x.Members, s.Members))))
	for i := range min(len(x.Series), len(s.Series)) {
		x.Series[i] += s.Series[i]
	}
	x.Counts = extended(x.Counts, len(s.Counts))
	for i, n := range s.Counts {
		x.Counts[i] += n
	}
}

// top returns the n statements that took the most time, followed by aggregate entries for the
// remaining statements.
func (r ranking) top(n int) []stats {
	list, rest := []stats{}, ranking{}
	byTime := func(a, b *stats) int {
		return cmp.Or(cmp.Compare(b.Seconds, a.Seconds), cmp.Compare(a.Digest, b.Digest), cmp.Compare(a.Schema, b.Schema))
	}
	for _, s := range slices.SortedFunc(maps.Values(r), byTime) {
		if s.Digest != "" && len(list) < n {
			list = append(list, *s)
		} else {
			rest.add(others(s.Statement), *s)
		}
	}
	for _, s := range slices.SortedFunc(maps.Values(rest), byTime) {
		list = append(list, *s)
	}
	return list
}
