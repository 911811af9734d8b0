package replicator

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/migration/importer"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/platform/problem"
)

// A session with sql_log_bin = 0 can change rows on the source after they have been compared, and
// replication does not see such a change. The leader therefore reads the source's write statistics
// (importer.Activity) before each comparison, and again when the cut-over has stopped writes. If
// the two readings suggest that some tables have unlogged changes, the leader compares the rows of
// those tables again. If the tables are too large to compare while writes are stopped, the leader
// refuses the cut-over.

const (
	// As a precaution, the cut-over compares some tables again even if nothing suggests that they
	// were changed without binary logging. It chooses among the tables that have logged changes,
	// smallest first. These constants limit the total number of tables, rows and bytes.
	precautionaryTables = 20
	precautionaryRows   = 10_000
	precautionaryBytes  = 8 << 20
	// clockSlack covers the resolution of the source's timestamps, and the time to read them.
	clockSlack = 2 * time.Second
)

// baseline holds the source's write statistics from just before a comparison of rows. Later
// statistics are checked against it to detect changes that bypassed the binary log.
type baseline struct {
	importer.Activity
	at time.Time
}

// suspectTables lists the tables that may have unlogged changes.
type suspectTables struct {
	cause         string       // why the tables in the next field may have unlogged changes
	required      []table.Name // tables that must be compared again
	rows          int64        // estimated number of rows in the required tables
	precautionary []table.Name // small tables that are compared again as a precaution
	unchecked     []table.Name // tables that are too large to compare again, although their logged changes could hide unlogged changes
}

// suspect finds the tables that may have changed without binary logging, by comparing two readings
// of the source's write statistics. The function logged reports whether the binary log has changes
// to a table between the two readings.
func suspect(before, now importer.Activity, logged func(table.Name) bool) (s suspectTables) {
	tables := now.Tables
	if tables == nil {
		tables = before.Tables
	}
	all := true
	switch {
	case now.Server != before.Server || now.Started > before.Started+int64(clockSlack.Seconds()) || now.Started > before.Now:
		s.cause = "the source has restarted"
	case before.Unlogged > 0:
		s.cause = "a session on the source had sql_log_bin turned off"
	case now.Observed && now.Switches != before.Switches:
		s.cause = "a session on the source has set sql_log_bin"
	default:
		s.cause, all = "tables have changed without an entry in the source's binary log", false
	}
	var spent importer.TableActivity
	var uncheckedRows int64
	for _, name := range slices.SortedFunc(maps.Keys(tables), func(a, b table.Name) int {
		return cmp.Or(cmp.Compare(tables[a].Bytes, tables[b].Bytes), cmp.Compare(a.String(), b.String()))
	}) {
		t := tables[name]
		emptied := t.Rows == 0 && before.Tables[name].Rows > 0 // TRUNCATE TABLE resets the time of the last change
		switch changed := now.Tables != nil && (t.Changed >= before.Now || emptied); {
		case all, changed && !logged(name):
			s.required, s.rows = append(s.required, name), s.rows+t.Rows
		case !changed:
		case len(s.precautionary) < precautionaryTables && spent.Rows+t.Rows <= precautionaryRows && spent.Bytes+t.Bytes <= precautionaryBytes:
			s.precautionary = append(s.precautionary, name)
			spent.Rows = spent.Rows + t.Rows
			spent.Bytes = spent.Bytes + t.Bytes
		case !now.Observes(before):
			s.unchecked, uncheckedRows = append(s.unchecked, name), uncheckedRows+t.Rows
		}
	}
	if s.rows+uncheckedRows <= fewRows {
		s.precautionary, s.unchecked = append(s.precautionary, s.unchecked...), nil
	}
	return s
}

// findUnlogged looks for signs of unlogged changes since the last complete comparison began. The
// check relies on the cluster having read the source's recent transactions; otherwise, a logged
// change looks like an unlogged one.
func (c *cutover) findUnlogged(ctx context.Context, st State, accept []string) (s suspectTables, err error) {
	base := c.comparison.coveredBaseline(st)
	if base == nil || slices.Contains(accept, problem.UnloggedWrites) {
		return s, nil
	}
	var now importer.Activity
	err = c.withImporterSource(ctx, st, func(src *importer.Source) (err error) {
		if now, err = src.Activity(ctx, &base.Activity); err == nil {
			_, err = c.catchUp(ctx, st)
		}
		return err
	})
	if err != nil {
		return s, err
	}
	maps.DeleteFunc(now.Tables, func(n table.Name, _ importer.TableActivity) bool { return slices.Contains(accept, n.String()) })
	s = suspect(base.Activity, now, func(n table.Name) bool { return c.altered.loggedSince(n, base.at.Add(-clockSlack)) })
	if r := c.stream.Load(); r != nil && r.readsCluster() { // a cluster logs every change
		s.unchecked = nil
	}
	return s, nil
}

// suspectUnlogged calls findUnlogged. If the suspected tables are too large to compare while writes
// are stopped, it refuses the cut-over and requires a new comparison.
func (c *cutover) suspectUnlogged(ctx context.Context, st State, accept []string) (s suspectTables, err error) {
	if s, err = c.findUnlogged(ctx, st, accept); err != nil {
		return s, err
	}
	if err = cmp.Or(s.refusal(), s.uncheckedRefusal(accept)); err != nil {
		c.altered.record(nil)
	}
	return s, err
}

// checkUnlogged looks for changes that bypassed the source's binary log, while the source still
// accepts writes; see suspectUnlogged. It returns notices about the risks that the operator has
// accepted.
func (c *cutover) checkUnlogged(ctx context.Context, st State, accept []string) ([]api.Problem, error) {
	if !comparesRows(accept) {
		return nil, nil
	}
	s, err := c.suspectUnlogged(ctx, st, accept)
	if err != nil {
		return nil, err
	}
	return s.notices(accept), nil
}

func namesOf(tables []table.Name) (names []string) {
	for _, t := range tables {
		names = append(names, t.String())
	}
	return names
}
