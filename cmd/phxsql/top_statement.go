package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
)

// statementResult is what 'phxsql top DIGEST -o json' prints.
type statementResult struct {
	Statement api.StatementDetail `json:"statement"`
	Plan      api.StatementPlan   `json:"plan"`
}

func showStatement(ctx context.Context, c *api.Client, o topOptions, digest string, w io.Writer) (err error) {
	var res statementResult
	q := api.StatementQuery{RangeQuery: api.RangeQuery{Last: new(o.last)}, Digest: digest, Schema: o.schema}
	if res.Statement, err = api.GetStatement.Call(ctx, c, q); err != nil {
		return err
	}
	if res.Plan, err = api.GetPlan.Call(ctx, c, api.PlanQuery{Digest: res.Statement.Digest, Schema: res.Statement.Schema}); err != nil {
		return err
	}
	if o.output == formatJSON {
		return printJSON(w, res)
	}
	t := newTable(w)
	renderStatement(t, res.Statement)
	renderPlan(t, res.Plan)
	renderIncomplete(t, res.Statement.Incomplete)
	return t.Flush()
}

// latencyText formats seconds with three significant digits.
func latencyText(seconds float64) string {
	d, unit := time.Duration(seconds*float64(time.Second)), time.Nanosecond
	for d/unit >= 1000 {
		unit *= 10
	}
	return d.Round(unit).String()
}

func renderStatement(w io.Writer, s api.StatementDetail) {
	schema := orDash(tableCell(s.Schema))
	if len(s.OtherSchemas) > 0 {
		schema += " (use --database for " + singleLine(strings.Join(s.OtherSchemas, ", ")) + ")"
	}
	if s.Truncated {
		s.Text += "..."
	}
	fmt.Fprintf(w, "statement:\t%s\ndigest:\t%s\nschema:\t%s\n", singleLine(s.Text), s.Digest, schema)
	fmt.Fprintf(w, "executions:\t%d since %s; %d failed, %d used no index\n", s.Executions, s.From.Local().Format(time.DateTime), s.Errors, s.FullScans)
	if s.Executions == 0 {
		return
	}
	fmt.Fprintf(w, "time:\ttotal %s, mean %s, lock waits %s\n",
		latencyText(s.Seconds), latencyText(s.Seconds/float64(s.Executions)), latencyText(s.LockSeconds))
	if l := s.Latency; l != nil {
		fmt.Fprintf(w, "percentiles:\t50%% <= %s, 95%% <= %s, 99%% <= %s, all <= %s (%d executions measured)\n",
			latencyText(l.P50), latencyText(l.P95), latencyText(l.P99), latencyText(l.Max), l.Executions)
	}
	fmt.Fprintf(w, "rows:\t%d examined, %d sent, %d affected", s.RowsExamined, s.RowsSent, s.RowsAffected)
	if s.ExaminedPerSent != nil {
		fmt.Fprintf(w, "; %.1f examined per row sent", *s.ExaminedPerSent)
	}
	counts, means := make([]float64, len(s.Series)), make([]float64, len(s.Series))
	for i := range min(len(s.Counts), len(s.Series)) {
		if counts[i] = float64(s.Counts[i]); counts[i] > 0 {
			means[i] = s.Series[i] / counts[i]
		}
	}
	fmt.Fprintf(w, "\ncount trend:\t%s up to %.0f per %v\n", sparkline(counts), peak(counts), time.Duration(s.Step))
	fmt.Fprintf(w, "mean trend:\t%s up to %s\n", sparkline(means), latencyText(peak(means)))
}

func peak(values []float64) float64 { return slices.Max(append([]float64{0}, values...)) }

// sparkline draws one bar for each value, and a space for zero.
func sparkline(values []float64) string {
	bars := []rune("▁▂▃▄▅▆▇█")
	highest := peak(values)
	line := []rune{'['}
	for _, v := range values {
		if v > 0 {
			line = append(line, bars[int(v/highest*float64(len(bars)-1))])
		} else {
			line = append(line, ' ')
		}
	}
	return string(line) + "]"
}

func renderPlan(w io.Writer, p api.StatementPlan) {
	if !p.SampleTime.IsZero() {
		fmt.Fprintf(w, "\nSample from member %d, took %s at %s\n", p.Member, latencyText(p.SampleSeconds), p.SampleTime.Local().Format(time.DateTime))
		if p.Sample == "" {
			p.Sample = "(requires the role admin)"
		}
		fmt.Fprintln(w, singleLine(string(p.Sample)))
	}
	switch {
	case len(p.Rows) == 0:
		fmt.Fprintln(w, "\nNot explained: "+singleLine(strings.TrimSuffix(p.Unexplained+": "+string(p.Error), ": ")))
		for _, why := range p.Incomplete {
			fmt.Fprintln(w, "no sample from "+singleLine(string(why)))
		}
		return
	case p.AsSelect:
		fmt.Fprintln(w, "\nPlan of a SELECT that finds the same rows")
	default:
		fmt.Fprintln(w, "\nPlan")
	}
	fmt.Fprintln(w, "TABLE\tTYPE\tKEY\tPOSSIBLE KEYS\tREF\tROWS\tFILTERED\tEXTRA")
	for _, r := range p.Rows {
		for _, cell := range []string{r.Table, r.Type, r.Key, r.PossibleKeys, r.Ref} {
			fmt.Fprint(w, orDash(tableCell(cell))+"\t")
		}
		estimates := "-\t-"
		if r.Rows > 0 || r.Filtered > 0 {
			estimates = fmt.Sprintf("%d\t%.0f%%", r.Rows, r.Filtered)
		}
		fmt.Fprintf(w, "%s\t%s\n", estimates, orDash(singleLine(r.Extra)))
	}
}
