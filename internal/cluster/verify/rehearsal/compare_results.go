package rehearsal

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/mysql/client"
	"github.com/phxsql/phxsql/internal/mysql/diagnostics"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// The reasons why different results are not a difference.
const (
	undeterminedPrefix = "its results differ, possibly by chance: "

	whyInnerLimit  = undeterminedPrefix + "a subquery or view has LIMIT"
	whyAggregation = undeterminedPrefix + "an aggregate or window function depends on the order of rows"
	whyFloatSum    = undeterminedPrefix + "it adds floating-point numbers"
	whyLooseGroup  = undeterminedPrefix + "it selects columns that GROUP BY or DISTINCT does not determine"
	whyEqualValues = undeterminedPrefix + "it chooses among values that compare as equal"
	whyLongGroups  = undeterminedPrefix + "it may group values that exceed max_sort_length"
	whyVolatile    = undeterminedPrefix + "they also change on the baseline"
	whyFullText    = undeterminedPrefix + "full-text relevance depends on statistics"
	whyTies        = undeterminedPrefix + "its order may have ties, and sorting by all columns has failed"
)

func exactHash(r resultRow) uint64  { return r.hash }
func foldedHash(r resultRow) uint64 { return r.folded }

// sameRows compares two results, with or without the order of their rows.
func sameRows(got both[*response], ordered bool, hash func(resultRow) uint64) bool {
	hashes := func(r *response) []uint64 {
		list := make([]uint64, len(r.rows))
		for i, row := range r.rows {
			list[i] = hash(row)
		}
		if !ordered {
			slices.Sort(list)
		}
		return list
	}
	return len(got.baseline.columns) == len(got.candidate.columns) && slices.Equal(hashes(got.baseline), hashes(got.candidate))
}

// compareResults notes a difference only if the statement and the data determine the result. It examines that
// only when the results differ.
func (c *sampleCheck) compareResults(q sideQuery, got both[*response]) error {
	ordered := c.tokens.Find(0, "order") >= 0
	if sameRows(got, ordered, exactHash) {
		c.depth, c.reason = api.DepthCompared, ""
		return nil
	}
	var why string
	var err error
	if len(got.baseline.columns) == len(got.candidate.columns) {
		got, why, err = c.withoutChance(q, got, ordered)
	}
	switch {
	case err != nil:
	case why == whyLocked:
		c.reason, c.repeat = why, true
	case why != "":
		c.reason, c.undetermined = why, true
	default:
		c.depth, c.reason = api.DepthCompared, ""
		if !sameRows(got, ordered, exactHash) {
			summary, shown := describeResults(got)
			c.differs(api.DiffersInResult, summary, shown)
		}
	}
	return err
}

// withoutChance returns results in which nothing is left to the plan, or the reason why there are none.
func (c *sampleCheck) withoutChance(q sideQuery, first both[*response], ordered bool) (got both[*response], why string, err error) {
	// Unless LIMIT has chosen among ties, other rows are not a matter of order.
	ties := c.tokens.Find(0, "limit") >= 0 || sameRows(first, false, exactHash)
	again := q
	again.fold = true
	if ties {
		again.text = c.withTieBreakers(first.baseline.columns)
	}
	if got, err = c.executeOnBoth(again); err != nil {
		return got, "", err
	}
	switch {
	case !got.candidate.ok() && got.candidate.obstacle() == whyLocked:
		return got, whyLocked, nil
	case !got.candidate.ok() && ties:
		return got, whyTies, nil
	case !got.candidate.ok():
		c.noteFailedRepetition(got)
		return got, whyVolatile, nil
	case sameRows(got, ordered, exactHash):
		return got, "", nil
	}
	switch second, err := c.round.baseline.execute(again); {
	case err != nil:
		return got, "", err
	case !second.ok():
		return got, whyLocked, nil
	case !sameRows(both[*response]{got.baseline, second}, false, exactHash):
		return got, whyVolatile, nil
	}
	if why, err = c.leftToPlan(); why != "" || err != nil {
		return got, why, err
	}
	switch {
	case c.traits.groups && first.baseline.longText:
		return got, whyLongGroups, nil
	case c.traits.picks && (c.traits.readsBytes || first.baseline.convertsText()), (ties || c.traits.picks) && sameRows(got, ordered && ties, foldedHash):
		return got, whyEqualValues, nil
	}
	why, err = c.askBaseline(got.baseline)
	return got, why, err
}

// leftToPlan returns the reason for an undetermined result that the text of a query shows.
func (c *sampleCheck) leftToPlan() (why string, err error) {
	if c.traits.undetermined != "" || !c.traits.usesOrder {
		return c.traits.undetermined, nil
	}
	key, err := c.round.baseline.keyOfOnlyTable(c.of.schema, c.tokens)
	if err != nil || ordersByKey(c.tokens, key) {
		return "", err
	}
	return whyAggregation, nil
}

// convertsText reports whether the server has converted text to numbers with loss. Many strings are then equal.
func (r *response) convertsText() bool {
	const truncatedValue = "1292"
	return slices.ContainsFunc(r.warnings, func(w serverWarning) bool { return w.code == truncatedValue })
}

// askBaseline looks for the reasons for an undetermined result that the text of a query does not show.
func (c *sampleCheck) askBaseline(first *response) (why string, err error) {
	s := c.round.baseline
	if c.traits.adds {
		floats := slices.ContainsFunc(first.columns, func(c client.Column) bool { return c.Type == wire.TypeFloat || c.Type == wire.TypeDouble })
		if !floats {
			floats, err = s.hasFloatColumn(c.traits.names)
		}
		if floats || err != nil {
			return whyFloatSum, err
		}
	}
	s.adopted = false
	if err := s.must("SET sql_mode = CONCAT_WS(',', NULLIF(@@sql_mode, ''), 'ONLY_FULL_GROUP_BY')"); err != nil {
		return "", err
	}
	switch strict, err := s.explain(c.query(diagnostics.ExplainAsTable + string(c.Text))); {
	case err != nil || strict.ok():
		return "", err
	case strict.obstacle() == whyLocked:
		return whyLocked, nil
	}
	return whyLooseGroup, nil
}

// withTieBreakers returns the query with all its columns at the end of ORDER BY. Text columns come last, so that
// their collations matter as little as possible.
func (c *sampleCheck) withTieBreakers(columns []client.Column) string {
	var numbers, texts []string
	for i, column := range columns {
		switch {
		case !sortable(column):
		case column.Binary:
			numbers = append(numbers, strconv.Itoa(i+1))
		default:
			texts = append(texts, strconv.Itoa(i+1))
		}
	}
	e := sqltext.Editor{Text: string(c.Text)}
	if len(numbers)+len(texts) == 0 {
		return e.Text
	}
	clause := "ORDER BY "
	if c.tokens.Find(0, "order") >= 0 {
		clause = ", "
	}
	end := c.tokens.Find(0, "limit")
	if end < 0 {
		end = len(c.tokens)
	}
	e.InsertAfter(c.tokens.At(end-1), clause+strings.Join(append(numbers, texts...), ", "))
	return e.String()
}

// describeResults says how two results differ, and returns a row of each that shows it.
func describeResults(got both[*response]) (summary string, shown both[string]) {
	old, now := got.baseline, got.candidate
	shown = both[string]{firstMissing(old, now), firstMissing(now, old)}
	switch {
	case len(old.columns) != len(now.columns):
		return fmt.Sprintf("%d columns instead of %d", len(now.columns), len(old.columns)), shown
	case len(old.rows) != len(now.rows):
		return fmt.Sprintf("%d rows instead of %d", len(now.rows), len(old.rows)), shown
	case !sameRows(got, false, exactHash):
		return "the rows have other values", shown
	}
	i := 0
	for old.rows[i].hash == now.rows[i].hash {
		i++
	}
	return fmt.Sprintf("the same rows in another order, from row %d", i+1), both[string]{old.rows[i].shown, now.rows[i].shown}
}

// firstMissing returns the first row of a result that the other result lacks.
func firstMissing(r, other *response) string {
	left := map[uint64]int{}
	for _, row := range other.rows {
		left[row.hash]++
	}
	for i, row := range r.rows {
		if left[row.hash]--; left[row.hash] < 0 {
			return cmp.Or(row.shown, fmt.Sprintf("(row %d)", i+1))
		}
	}
	return ""
}
