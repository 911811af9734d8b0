package rehearsal

import (
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/mysql/diagnostics"
	"github.com/phxsql/phxsql/internal/platform/display"
)

// planStep is a row of EXPLAIN FORMAT=TRADITIONAL. Its fields have names, but no values.
type planStep struct {
	selectType, table, access, possibleKeys, key, extra string
	rows                                                uint64
}

type queryPlan []planStep

// largeScan is the estimated number of rows from which a scan in place of an index is a difference.
const largeScan = 1000

func planOf(r *response) (plan queryPlan) {
	for _, f := range r.fields {
		if len(f) < 12 {
			return nil
		}
		plan = append(plan, planStep{selectType: f[1], table: f[2], access: f[4], possibleKeys: f[5], key: f[6], extra: f[11], rows: parseCount(f[9])})
	}
	return plan
}

// path returns the order of the tables, and how each is read. It omits internal temporary tables.
func (p queryPlan) path() string {
	var steps []string
	for _, s := range p {
		switch {
		case s.table == "" || strings.HasPrefix(s.table, "<"):
		case s.key == "":
			steps = append(steps, s.table+": "+s.access)
		default:
			steps = append(steps, s.table+": "+s.access+" ("+s.key+")")
		}
	}
	return strings.Join(steps, ", ")
}

// equal ignores the estimates.
func (p queryPlan) equal(other queryPlan) bool {
	return slices.EqualFunc(p, other, func(a, b planStep) bool {
		a.rows, a.possibleKeys = b.rows, b.possibleKeys
		return a == b
	})
}

func hasKey(list, key string) bool { return slices.Contains(strings.Split(list, ","), key) }

// lostIndex describes an index that the baseline uses, and that the candidate cannot use whatever its statistics
// are. With byCost, it also describes an index that the candidate has given up for the scan of a large table.
func lostIndex(plans both[queryPlan], byCost bool) string {
	for _, old := range plans.baseline {
		if old.key == "" || strings.HasPrefix(old.table, "<") || strings.HasPrefix(old.key, "<") {
			continue
		}
		steps := slices.DeleteFunc(slices.Clone(plans.candidate), func(s planStep) bool { return s.table != old.table })
		if len(steps) == 0 {
			continue
		}
		// Another strategy for a subquery, which the optimizer chooses by cost, has other possible keys.
		comparable := slices.ContainsFunc(steps, func(s planStep) bool { return s.selectType == old.selectType })
		for key := range strings.SplitSeq(old.key, ",") {
			usable := slices.ContainsFunc(steps, func(s planStep) bool { return hasKey(s.possibleKeys, key) || hasKey(s.key, key) })
			if comparable && !usable && hasKey(old.possibleKeys, key) {
				return "the index " + key + " of " + old.table + " can no longer be used"
			}
		}
		scans := func(s planStep) bool {
			return s.rows >= largeScan && (s.key == "" || (s.access == "index" && old.access != "index"))
		}
		// In another join order, the candidate may scan this table in place of a different one.
		if byCost && !slices.ContainsFunc(steps, func(s planStep) bool { return !scans(s) }) && plans.candidate.scanned() > plans.baseline.scanned() {
			return old.table + " is scanned instead of read through the index " + old.key
		}
	}
	return ""
}

// scanned returns the number of large tables that a plan reads completely.
func (p queryPlan) scanned() (n int) {
	for _, s := range p {
		if s.rows >= largeScan && (s.access == "ALL" || s.access == "index") {
			n++
		}
	}
	return n
}

// explain runs a query that begins with diagnostics.ExplainAsTable.
func (s *sideSession) explain(q sideQuery) (*response, error) {
	row, err := s.row("SELECT @@optimizer_switch LIMIT 1", 1) // the sample's settings can have changed it
	if err != nil {
		return nil, err
	}
	before, after := diagnostics.ClassicOptimizer(row[0])
	if err := s.must(before...); err != nil {
		return nil, err
	}
	got, err := s.execute(q)
	if err != nil {
		return nil, err
	}
	got.otherOptimizer = len(before) > 0
	return got, s.must(after...)
}

// comparePlans explains a query on both servers. A query that cannot be explained has no outcome here.
func (c *sampleCheck) comparePlans(q sideQuery) error {
	q.text, q.keepFields = diagnostics.ExplainAsTable+q.text, true
	got, err := c.round.onBoth(func(s *sideSession) (*response, error) { return s.explain(q) })
	if err != nil {
		return err
	}
	byOrder := c.round.sameOptimizer() && (c.traits.stopsEarly || c.traits.groups || c.traits.usesOrder || c.traits.undetermined != "")
	switch {
	case got.candidate.ok():
	case got.candidate.obstacle() == whyLocked:
		c.reason, c.repeat = whyLocked, true
		return nil
	case !byOrder:
		return nil
	default: // EXPLAIN evaluates parts of a query, so the failure can be due to a row
		prepared, err := c.round.candidate.prepareOnly(q.text)
		c.readsOtherRows = err == nil && prepared.ok()
		return err
	}
	c.depth = api.DepthExplained
	plans := both[queryPlan]{planOf(got.baseline), planOf(got.candidate)}
	paths := both[string]{plans.baseline.path(), plans.candidate.path()}
	c.samePlan = plans.baseline.equal(plans.candidate) && !got.baseline.otherOptimizer && !got.candidate.otherOptimizer
	switch lost := lostIndex(plans, !c.round.sameOptimizer()); {
	case c.samePlan:
	case lost != "":
		c.differs(api.DiffersInPlan, lost, paths)
	case c.round.sameOptimizer():
		c.byChance = true
	case paths.baseline != paths.candidate && paths.baseline != "" && paths.candidate != "":
		c.otherPlan = new(newDifference(api.DiffersInPlan, display.Clip(paths.baseline, maxShown)+" -> "+display.Clip(paths.candidate, maxShown),
			both[string]{}))
	}
	c.readsOtherRows = byOrder || (c.round.sameOptimizer() && !c.samePlan)
	return nil
}
