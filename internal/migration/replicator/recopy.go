package replicator

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/verify/consistency"
	"github.com/phxsql/phxsql/internal/migration/importer"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/schema"
)

// A replica computes some values itself: those of stored generated columns, and those that ALTER
// TABLE fills in or converts. The results can differ from the source's, because the binary log does
// not record every session variable that affects them. If the rows of such a table differ, the
// leader copies the table again:
//
//  1. It adds the table to State.Stale. Replication then omits the table's row events, which might
//     not find their rows.
//  2. It stops replication at the position of a snapshot of the source, and writes the rows that
//     differ to the log, as row events.
//  3. It removes the table from State.Stale.
//
// Each change of State.Stale restarts the stream and the comparison of all rows. If a table without
// such computed values differs, the cause is unknown, and the difference is only reported.

const (
	// maxComputed and maxStale limit the number of tables in State.Computed and State.Stale. When
	// State.Computed is full, its oldest table is dropped. When State.Stale is full, no table is
	// added.
	maxComputed, maxStale = 50, 20
	// maxRecopies limits how often a table whose rows keep differing is copied from the source
	// again. At the limit, the difference is reported instead. DDL on the table resets the count.
	maxRecopies = 3
)

// errRecopying refuses a cut-over while tables with differing rows (State.Stale) are being copied
// again. It uses the error name api.NotCompared, because the phxsql command automatically repeats a
// request that fails with that name.
var errRecopying = api.Refused(api.NotCompared, "tables whose values the cluster has computed differently are being copied again", "repeat the command")

// recopies counts the attempts to copy each table. It is safe for concurrent use.
type recopies struct {
	mu     sync.Mutex
	tables map[table.Name]recopyAttempts
}

type recopyAttempts struct {
	count int
	last  time.Time
}

// attemptsOf returns how often a table has been copied from the source again since it was last
// altered.
func (c *cutover) attemptsOf(name table.Name) int {
	r := &c.comparison.recopies
	r.mu.Lock()
	defer r.mu.Unlock()
	if a := r.tables[name]; a.last.After(c.altered.tracker.LastOf(name)) {
		return a.count
	}
	return 0
}

func (c *cutover) countAttempts(name table.Name, n int) {
	a, r := recopyAttempts{c.attemptsOf(name) + n, time.Now()}, &c.comparison.recopies
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.tables == nil {
		r.tables = map[table.Name]recopyAttempts{}
	}
	r.tables[name] = a
}

// gaveUp reports whether a table whose rows differ from the source's will not be copied again,
// because its attempts are used up.
func (c *cutover) gaveUp(name table.Name) bool { return c.attemptsOf(name) >= maxRecopies }

// dueForRecopy returns the tables in State.Stale that have not reached the limit of maxRecopies
// attempts.
func (c *cutover) dueForRecopy(st State) []table.Name {
	return slices.DeleteFunc(slices.Clone(st.Stale), c.gaveUp)
}

// sameName returns a predicate that matches the given table name. It ignores letter case, because
// lower_case_table_names may be set.
func sameName(a table.Name) func(table.Name) bool {
	return func(b table.Name) bool {
		return strings.EqualFold(a.Schema, b.Schema) && strings.EqualFold(a.Name, b.Name)
	}
}

// track sets up a new binary log stream to record which tables its transactions alter or write. It
// also makes the stream omit the row events of the tables that are waiting to be copied again
// (State.Stale).
func (c *cutover) track(ctx context.Context, st State, r *stream) {
	r.events.stale, r.wrote = st.Stale, c.altered.recordRows
	r.altered = func(d ddl.Statement, tables []schema.Pattern) error {
		// If the source is a PhxSQL cluster, its binary log includes the session variables that DDL
		// depends on. The members then compute the same values as the source, so the table need not
		// be noted in State.Computed.
		c.altered.record(tables)
		if r.events.trusted {
			return nil
		}
		return c.recordComputed(ctx, d)
	}
}

// recordComputed adds a table to State.Computed if d is an ALTER TABLE for which each member
// computes column values itself. If d renames a table that is already in State.Computed, the new
// name is added too. It is called before the statement enters the cluster's log.
func (n *node) recordComputed(ctx context.Context, d ddl.Statement) error {
	nameOf := func(n ddl.Name) table.Name { return table.Name{Schema: n.Schema, Name: n.Name} }
	edit := func(st *State) bool {
		list := slices.Clone(st.Computed)
		has := func(n ddl.Name) bool { return slices.ContainsFunc(list, sameName(nameOf(n))) }
		add := func(n ddl.Name) { list = append(slices.DeleteFunc(list, sameName(nameOf(n))), nameOf(n)) }
		if d.Verb == ddl.Alter && consistency.ComputesValues(d) {
			add(d.Object())
		}
		for _, r := range d.Renames {
			if has(r.Old) {
				add(r.New)
			}
		}
		changed := !slices.Equal(list, st.Computed)
		st.Computed = list[max(0, len(list)-maxComputed):]
		return changed
	}
	if st, _ := n.state(); !edit(&st) {
		return nil
	}
	return n.update(ctx, edit)
}

// markStale schedules tables for another copy from the source, by adding them to State.Stale. It
// considers only tables with values that the cluster has computed itself, such as generated
// columns, because such values can explain why rows differ. It reports whether it has added any
// table.
func (n *node) markStale(ctx context.Context, tables []table.Name) (marked bool, err error) {
	if len(tables) == 0 {
		return false, nil
	}
	local, end, err := n.o.Server.Session(ctx)
	if err != nil {
		return false, err
	}
	defer end()
	st, _ := n.state()
	var computed []table.Name
	for _, name := range tables {
		d, err := table.Describe(ctx, local, name)
		if err != nil && !errors.Is(err, schema.ErrNotFound) {
			return false, err
		}
		if err == nil && (importer.ComputesValues(d) || slices.ContainsFunc(st.Computed, sameName(name))) {
			computed = append(computed, name)
		}
	}
	err = n.update(ctx, func(st *State) bool {
		marked = false
		for _, name := range computed {
			if !slices.Contains(st.Stale, name) && len(st.Stale) < maxStale {
				st.Stale = append(st.Stale, name)
				st.Recopies = st.Recopies + 1
				marked = true
			}
		}
		return marked
	})
	return marked && err == nil, err
}

// markDiffering schedules the tables with differing rows for another copy from the source; see
// markStale. It skips tables that have reached the limit of maxRecopies attempts.
func (c *cutover) markDiffering(ctx context.Context, differences []importer.Difference) (marked bool, err error) {
	var tables []table.Name
	for _, d := range differences {
		if !c.gaveUp(d.Table) && !slices.Contains(tables, d.Table) {
			tables = append(tables, d.Table)
		}
	}
	return c.markStale(ctx, tables)
}

// tablesInError extracts the table name from an applier error such as "Could not execute
// Update_rows event on table shop.t; ...". The result has several candidates if the schema or table
// name contains a period.
func tablesInError(message string) []table.Name {
	_, rest, _ := strings.Cut(message, " event on table ")
	name, _, _ := strings.Cut(rest, "; ")
	return tablesNamed(name)
}

// tablesNamed parses schema.table. The result has several candidates if a name contains a period.
func tablesNamed(name string) (candidates []table.Name) {
	for i, c := range name {
		if c == '.' {
			candidates = append(candidates, table.Name{Schema: name[:i], Name: name[i+1:]})
		}
	}
	return candidates
}

// recopy copies the given tables from the source again, because their rows differ; see State.Stale.
// Replication is held back during the copy.
//
// If a table is repaired, recopy removes it from State.Stale, which restarts the binary log stream.
// recopy keeps holding back replication until the old stream has ended. That stream may already
// have read the next transaction and omitted the table's row events from it, so the transaction
// must not enter the log.
func (c *comparer) recopy(ctx context.Context, tables []table.Name) error {
	defer c.r.barrier.release()
	v, end, err := c.alignSnapshots(ctx)
	if err != nil {
		return err
	}
	defer end()
	if err := table.Exec(ctx, v.Here, "ROLLBACK", "SET SESSION sql_log_bin = OFF"); err != nil {
		return err
	}
	r := importer.Recopier{From: v.There, Replica: v.Here, ServerID: replicaID, Apply: c.applyChange}
	var current []table.Name
	var failed error
	for _, name := range tables {
		if ok, err := c.recopyTable(ctx, r, name); err != nil {
			failed = fmt.Errorf("copy %v again: %w", name, err)
			break
		} else if ok {
			current = append(current, name)
		}
	}
	if len(current) == 0 {
		return failed
	}
	err = c.f.update(ctx, func(st *State) bool {
		st.Stale, st.Recopies = slices.DeleteFunc(st.Stale, func(n table.Name) bool { return slices.Contains(current, n) }), st.Recopies+1
		return true
	})
	if err == nil {
		<-ctx.Done()
	}
	return err
}

// errChangeRejected means that the members cannot apply one of the transactions with which a table
// is copied again.
var errChangeRejected = errors.New("the members reject the change")

func (c *comparer) applyChange(ctx context.Context, change importer.Change) error {
	const keepsValues = 1<<19 | 1<<25 // NO_AUTO_VALUE_ON_ZERO and ALLOW_INVALID_DATES
	err := c.f.applier.execute(ctx, Statement{Text: change.Statement, Rows: change.Rows, TimeZone: change.TimeZone, SQLMode: keepsValues})
	if wire.IsServerError(err) {
		return fmt.Errorf("%w: %w", errChangeRejected, err)
	}
	return err
}

// recopyTable copies one table from the source again. It reports whether replication of the table's
// row events can resume. That is the case if the table now has the same rows as on the source, or
// if the table has a primary key by which row events can find their rows.
func (c *comparer) recopyTable(ctx context.Context, r importer.Recopier, name table.Name) (current bool, err error) {
	res, err := r.Copy(ctx, name)
	switch {
	case err == nil && res.Equal:
		c.f.cutover.countAttempts(name, 1)
		c.f.o.Logger.Info("table with computed values copied again from the source", telemetry.KeyName, name.String())
		return true, nil
	case err != nil && !errors.Is(err, table.ErrInexact) && !errors.Is(err, errChangeRejected):
		return false, err
	}
	c.f.cutover.countAttempts(name, maxRecopies)
	c.f.o.Logger.Warn("the cluster cannot reproduce the values of a table", telemetry.KeyName, name.String(), telemetry.KeyError, err,
		telemetry.KeyHint, importer.ComputedColumnHint)
	return err == nil && res.Keyed, nil
}

// staleRows returns a mismatch for each table that is waiting to be copied again (State.Stale).
func staleRows(st State) (found []mismatch) {
	for _, name := range st.Stale {
		found = append(found, mismatch{name.String(), name.String() + ": its changes are not replicated until it has been copied again"})
	}
	return found
}

// judgeRows refuses the cut-over if rows differ, unless the operator has accepted the differences;
// see mismatchKind.judge. If a table still differs after it was copied again, the error recommends
// converting its generated columns, because another copy would not help.
func (c *cutover) judgeRows(found []mismatch, accept []string) (notices []api.Problem, err error) {
	kind := rowsDiffer
	if slices.ContainsFunc(found, func(m mismatch) bool {
		return !slices.Contains(accept, m.object) && slices.ContainsFunc(tablesNamed(m.object), c.gaveUp)
	}) {
		kind.before = "the cluster computes different values: " + importer.ComputedColumnHint + ", and repeat the command"
	}
	return kind.judge(found, accept)
}
