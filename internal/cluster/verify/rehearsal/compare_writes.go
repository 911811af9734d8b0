package rehearsal

import (
	"math"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/proxy"
	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

// runAsSelect checks a write or a locking read through a plain SELECT of its rows and expressions. Preparing it
// misses the errors of the optimizer, and its own EXPLAIN would need a writable server and can lock rows.
func (c *sampleCheck) runAsSelect() error {
	b, ok := rewrite.AsSelect(string(c.Text), c.mode)
	if !ok {
		c.reason = whyNoSelect
		if b.OmitsOnDuplicate {
			c.reason = whyOnDuplicate
		}
		return nil
	}
	sample := c.Sample
	sample.Text, sample.Params = []byte(b.Text), nil
	for _, n := range b.Parameters {
		if n < len(c.Params) {
			sample.Params = append(sample.Params, c.Params[n])
		}
	}
	sample.Use, sample.Why = useOf(string(sample.Text), c.mode, c.of.schema)
	if sample.Use == proxy.Prepare {
		c.reason = sample.Why
		return nil
	}
	if sample.StandIn != "" {
		sample.Use, sample.Why = proxy.RunOnly, sample.StandIn
	}
	c.ranInPart = c.ranInPart || b.OmitsOnDuplicate
	read := newSampleCheck(c.round, &queuedSample{Sample: sample, of: c.of})
	if err := read.inSnapshots(); err != nil {
		return err
	}
	c.checkOutcome = read.checkOutcome
	for i, d := range c.differences {
		c.differences[i] = withSample(d, read)
	}
	if c.otherPlan != nil {
		c.otherPlan = new(withSample(*c.otherPlan, read))
	}
	switch {
	case c.reason == whyFails:
		c.reason = whySelectFails
	case c.depth == api.DepthCompared && b.OmitsOnDuplicate:
		c.depth, c.reason = api.DepthRun, whyOnDuplicate
	case c.depth == api.DepthCompared:
		c.reason = whySelect
	}
	return nil
}

// useOf classifies a SELECT that was built here, so that no mistake in building it can run anything but a read.
func useOf(text string, mode sqltext.Mode, schema string) (use proxy.Use, why string) {
	var all statement.Repetition
	for _, version := range []int{mode.Version, math.MaxInt32} { // a later version executes more comments
		mode.Version = version
		if s := syntax.ParseWhole(text, mode); s.Unknown || s.Kind != syntax.Query {
			return proxy.Prepare, whyNoSelect
		}
		r := statement.RepetitionOf(sqltext.Token{}, sqltext.NewLexer(text, mode), schema)
		all.Restrict(r.Effects, r.Why)
	}
	switch all.Effects {
	case 0:
		return proxy.Run, ""
	case statement.Varies:
		return proxy.RunOnly, all.Why
	}
	return proxy.Prepare, all.Why
}
