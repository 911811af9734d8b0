package replicator

import (
	"context"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/migration/importer"
	"github.com/phxsql/phxsql/internal/platform/problem"
)

// A cut-over requires that every object in the cluster is known to equal the same object on the
// source. The operator can exempt an object by listing its name, as schema.name, in
// api.FollowFinish.Accept. The result of the cut-over then reports the exempted object.

// recopyHint is the remedy for data that differs.
const recopyHint = "run 'phxsql import abort', then the same 'phxsql import' again, which copies only what differs"

// mismatch is an object that differs between the source and the cluster, or that could not be
// compared.
type mismatch struct {
	object string // the name that the operator passes to --accept to allow the mismatch
	text   string
}

// mismatchKind describes one category of mismatch, such as differing rows.
type mismatchKind struct {
	name, what    string
	before, after string // the remedies before and after the cut-over
}

var (
	rowsDiffer = mismatchKind{problem.RowsDiffer, "rows differ between the cluster and the source server",
		recopyHint, "copy these rows from the source yourself"}
	tablesSkipped = mismatchKind{problem.TablesSkipped, "tables cannot be compared with the source",
		"correct the cause, or compare them yourself", "compare these tables yourself"}
	definitionsDiffer = mismatchKind{problem.DefinitionsDiffer, "definitions differ from the source",
		recopyHint, "run the missing DDL in the cluster"}
)

// judge decides whether differences between the source and the cluster prevent the cut-over. It
// returns an error unless the operator has accepted every difference with --accept. Accepted
// differences are returned as a notice.
func (k mismatchKind) judge(found []mismatch, accept []string) ([]api.Problem, error) {
	var all, refused, names []string
	for _, m := range found {
		all = append(all, m.text)
		if !slices.Contains(accept, m.object) {
			refused, names = append(refused, m.text), append(names, m.object)
		}
	}
	switch {
	case len(all) == 0:
		return nil, nil
	case len(refused) == 0:
		return []api.Problem{notice(k.name, k.what, all, k.after)}, nil
	}
	names = slices.Compact(slices.Sorted(slices.Values(names[:min(len(names), maxNamed)])))
	return nil, api.Refused(k.name, notice(k.name, k.what, refused, "").Reason,
		k.before+"; or cut over anyway: 'phxsql import finish --accept "+strings.Join(names, ",")+"'")
}

// differingRows converts differences to mismatches.
func differingRows(differences []api.RowDifference) (found []mismatch) {
	for _, d := range differences {
		found = append(found, mismatch{importer.TableOf(d), d.String()})
	}
	return found
}

// skippedRows converts skipped tables to mismatches.
func skippedRows(skipped []importer.Skip) (found []mismatch) {
	for _, s := range skipped {
		found = append(found, mismatch{s.Table.String(), s.String()})
	}
	return found
}

// deferrable reports whether a table that the row comparison has skipped can still be compared at
// the end of the cut-over. Clients cannot write during that final comparison, so the table must be
// small enough to compare quickly.
func deferrable(s importer.Skip) bool { return !s.Permanent && s.Rows <= maxFinalCompareRows }

// checkRows refuses the cut-over if rows are known to differ between the source and the cluster. It
// also refuses if the comparison has skipped a table, unless that table can still be compared after
// writes have stopped; see compareRemaining.
func (c *cutover) checkRows(ctx context.Context, st State, accept []string) ([]api.Problem, error) {
	differ, err := c.judgeRows(append(differingRows(c.comparison.recheck(ctx, st)), staleRows(st)...), accept)
	if err != nil || !comparesRows(accept) {
		return differ, err
	}
	skipped, err := judgeSkipped(c.comparison.skippedTables(), accept)
	return append(differ, skipped...), err
}
