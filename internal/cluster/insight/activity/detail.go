package activity

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/mysql/diagnostics"
	"github.com/phxsql/phxsql/internal/platform/rowdata"
	"github.com/phxsql/phxsql/paxos"
)

// Statement returns the statistics of the statement with a given digest, summed over all members.
// It serves api.GetStatement.
func (r *Recorder) Statement(ctx context.Context, req api.StatementQuery) (api.StatementDetail, error) {
	q := newTopQuery(req.TimeRange, time.Now())
	if q.Digest = strings.ToLower(req.Digest); !digestPrefix.MatchString(q.Digest) && q.Digest != diagnostics.PreparedDigest {
		return api.StatementDetail{}, badDigest(req.Digest)
	}
	all, incomplete := r.rank(ctx, q)
	found := all.statements()
	if len(found) == 0 { // the statement may have run outside the time range
		found, _ = r.search(ctx, q.Digest)
	}
	if _, err := uniqueStatement(q.Digest, found, incomplete); err != nil {
		return api.StatementDetail{}, err
	}
	s, otherSchemas := choose(found, req.Schema)
	x := all.of(s, q.steps())
	res := api.StatementDetail{
		TimeRange: q.TimeRange, Step: api.Seconds(q.Step), StatementStats: x.StatementStats, Counts: extended(x.Counts, q.steps()),
		Latency: x.Latency.percentiles(), OtherSchemas: otherSchemas, Incomplete: incomplete,
	}
	if res.Latency != nil { // the counts can differ, because the histograms are read a moment after the totals
		res.Latency.Executions = min(res.Latency.Executions, x.Executions)
	}
	if x.RowsSent > 0 {
		res.ExaminedPerSent = new(float64(x.RowsExamined) / float64(x.RowsSent))
	}
	return res, nil
}

// choose selects the entry of found that has the requested default schema; see api.StatementQuery.
// The entries describe one statement digest in different default schemas, with the most expensive
// entry first. The second result lists the other schemas in which the statement has run.
func choose(found []api.Statement, schema string) (s api.Statement, otherSchemas []string) {
	s = found[0]
	i := slices.IndexFunc(found, func(x api.Statement) bool { return cmp.Or(x.Schema, api.NoSchema) == schema })
	switch {
	case i >= 0:
		s = found[i]
	case schema == api.NoSchema:
		s.Schema = ""
	case schema != "":
		s.Schema, s.System = schema, false
	}
	for _, x := range found {
		if name := cmp.Or(x.Schema, api.NoSchema); x.Schema != s.Schema && !x.System && !slices.Contains(otherSchemas, name) {
			otherSchemas = append(otherSchemas, name)
		}
	}
	return s, otherSchemas
}

// planTimeout limits the time in which one member finds and explains a sample.
const planTimeout = 2 * callTimeout

// Plan returns the EXPLAIN output for a statement digest. EXPLAIN needs a sample query with literal
// values, so Plan asks the members in turn for one, beginning with the master. It serves
// api.GetPlan.
func (r *Recorder) Plan(ctx context.Context, q api.PlanQuery) (api.StatementPlan, error) {
	members, err := servers(ctx, r.o)
	if err != nil {
		return api.StatementPlan{}, err
	}
	if i := slices.IndexFunc(members, func(m api.MemberStatus) bool { return m.Master }); i > 0 {
		members[0], members[i] = members[i], members[0]
	}
	res := api.StatementPlan{Unexplained: "no member has a sample; samples are kept only in the memory of mysqld"}
	for _, m := range members {
		var plan api.StatementPlan
		err = errUnreachable
		if m.Alive {
			call, cancel := context.WithTimeout(ctx, planTimeout)
			err = callPlan.Call(call, r.o.Peers, m.ID, q, &plan)
			cancel()
		}
		if err != nil {
			res.Incomplete = append(res.Incomplete, rowdata.Message(fmt.Sprintf("member %d: %v", m.ID, err)))
		} else if plan.Member != 0 {
			return plan, nil
		}
	}
	return res, nil
}

// dataStatement matches the digest text of statements that read or change rows. Plan returns a
// sample query only for these statements, because others, such as CREATE USER, can hold passwords.
var dataStatement = regexp.MustCompile(`^(PREPARE |EXECUTE )?(\( )*(SELECT|WITH|TABLE|INSERT|REPLACE|UPDATE|DELETE|CALL) `)

// ownPlan runs EXPLAIN for the sample query that this node's mysqld has stored for a statement
// digest. It returns the zero value if mysqld has no sample.
func (r *Recorder) ownPlan(ctx context.Context, _ paxos.NodeID, q api.PlanQuery) (api.StatementPlan, error) {
	if r.o.Server == nil {
		return api.StatementPlan{}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, planTimeout)
	defer cancel()
	select {
	case r.explaining <- struct{}{}:
		defer func() { <-r.explaining }()
	case <-ctx.Done():
		return api.StatementPlan{}, errors.New("it is explaining other statements")
	}
	sample, err := r.o.Server.Sample(ctx, q.Schema, q.Digest)
	if err != nil || sample.Text == "" {
		return api.StatementPlan{}, err
	}
	res := api.StatementPlan{Member: r.o.Self}
	if identify(diagnostics.Digest{Schema: q.Schema, Text: sample.Normalized}).System || !dataStatement.MatchString(sample.Normalized) {
		res.Unexplained = "only the application's statements that read or change rows have a sample"
		return res, nil
	}
	res.Sample = rowdata.Value(sample.Text)
	res.SampleTime = sample.Seen
	res.SampleSeconds = sample.Seconds
	plan, err := r.o.Server.Explain(ctx, sample)
	if why, ok := errors.AsType[diagnostics.Unexplainable](err); ok {
		res.Unexplained = string(why)
	} else if err != nil {
		res.Unexplained, res.Error = "EXPLAIN has failed", rowdata.Message(err.Error())
	}
	for _, row := range plan.Rows {
		res.Rows = append(res.Rows, api.PlanRow(row))
	}
	res.AsSelect = plan.AsSelect
	return res, nil
}
