package replicator

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/migration/filter"
	"github.com/phxsql/phxsql/internal/mysql/catalog"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

// The definitions on the source and in the cluster can differ even though replication reported no
// error. This happens after DDL with sql_log_bin = 0, or after a statement was skipped or replaced.
// The cut-over therefore compares the definitions. The text of a definition differs between MySQL
// releases, so only the names of objects and some of their attributes are compared.

// definition names an object, or a part of a table.
type definition struct {
	kind, schema string
	table        string // empty for routines and events
	name         string // empty for tables and views
}

func (d definition) String() string {
	text := d.kind + " " + d.schema
	for _, part := range []string{d.table, d.name} {
		if part != "" {
			text += "." + part
		}
	}
	return text
}

// object returns the name that the operator must pass to --accept in order to allow a difference in
// d. For a column or an index, that is the name of its table.
func (d definition) object() string {
	if d.kind == "database" {
		return d.schema
	}
	return d.schema + "." + cmp.Or(d.table, d.name)
}

// tablePartsQueries list the columns and indexes of all tables.
var tablePartsQueries = []string{
	"SELECT 'column', table_schema, table_name, column_name FROM information_schema.columns",
	"SELECT IF(non_unique, 'index', 'unique index'), table_schema, table_name, index_name FROM information_schema.statistics WHERE seq_in_index = 1",
}

func readDefinitions(ctx context.Context, s table.Session, selected filter.Filter) (map[definition]bool, error) {
	all := map[definition]bool{}
	add := func(d definition) {
		if !isSystem(selected, d.schema) && selected.Schema(d.schema) && (d.table == "" || selected.Table(d.schema, d.table)) {
			all[d] = true
		}
	}
	entries, err := catalog.List(ctx, s, catalog.Scope{Except: catalog.SystemSchemas}, catalog.Contents...)
	if err != nil {
		return nil, err
	}
	for _, e := range entries {
		if e.Kind == catalog.Table || e.Kind == catalog.View {
			e.Name = ""
		}
		add(definition{string(e.Kind), e.Schema, e.Table, e.Name})
	}
	for _, query := range tablePartsQueries {
		parts, err := table.Strings(ctx, s, query)
		if err != nil {
			return nil, fmt.Errorf("list columns and indexes: %w", err)
		}
		for _, p := range parts {
			add(definition{p[0], p[1], p[2], p[3]})
		}
	}
	return all, nil
}

// omitExpired removes from the given set the scheduled events that have expired and are defined
// with ON COMPLETION NOT PRESERVE. The source still has such an event if the event is disabled. The
// cluster cannot have it, because MySQL drops an expired event of this kind as soon as it is
// created.
func omitExpired(ctx context.Context, s table.Session, all map[definition]bool) error {
	expired, err := table.Strings(ctx, s, `SELECT event_schema, event_name FROM information_schema.events
		WHERE on_completion = 'NOT PRESERVE' AND CONVERT_TZ(COALESCE(execute_at, ends), time_zone, '+00:00') <= UTC_TIMESTAMP()`)
	if err != nil {
		return fmt.Errorf("list expired events: %w", err)
	}
	for _, e := range expired {
		delete(all, definition{string(catalog.Event), e[0], "", e[1]})
	}
	return nil
}

// differingDefinitions describes the objects that exist on the source but not in the cluster. It
// does not report additional objects in the cluster, which may have objects of its own. For a table
// that exists on both sides, it also describes the columns and indexes that either side lacks.
func differingDefinitions(source, cluster map[definition]bool) (differ []mismatch) {
	shared := func(d definition) bool {
		t := definition{"table", d.schema, d.table, ""}
		return source[t] && cluster[t]
	}
	for d := range source {
		if !cluster[d] && (d.table == "" || d.name == "" || shared(d)) {
			differ = append(differ, mismatch{d.object(), d.String() + " is missing"})
		}
	}
	for d := range cluster {
		if !source[d] && shared(d) {
			differ = append(differ, mismatch{d.object(), d.String() + " is not on the source"})
		}
	}
	slices.SortFunc(differ, compareMismatches)
	return differ
}

func compareMismatches(a, b mismatch) int { return cmp.Compare(a.text, b.text) }

const (
	// definitionRounds is how many consecutive comparisons must show that a definition differs
	// before the cut-over is refused. One is not enough, because DDL can run on the source after
	// one server has been read and before the other is.
	definitionRounds = 3
	// catchUpTimeout limits how long each comparison of definitions waits for the cluster to
	// receive the source's latest transactions.
	catchUpTimeout = 2 * time.Second
)

// checkDefinitions refuses the cut-over if object definitions differ between the source and the
// cluster.
func (c *cutover) checkDefinitions(ctx context.Context, st State, accept []string) ([]api.Problem, error) {
	differ, err := c.diffDefinitions(ctx, st)
	if len(differ) > 0 && err == nil {
		if err := c.alignIndexes(ctx, st); err != nil { // the differences remain, and are reported below
			c.o.Logger.Warn("indexes of foreign keys not aligned with the source", telemetry.KeyError, err)
		}
	}
	for round := 1; round < definitionRounds && err == nil && len(differ) > 0; round++ {
		var again []mismatch
		again, err = c.diffDefinitions(ctx, st)
		differ = recurring(differ, again)
	}
	return judgeDefinitions(differ, err, accept)
}

func (c *cutover) diffDefinitions(ctx context.Context, st State) (differ []mismatch, err error) {
	err = c.mirror.withNewConn(ctx, st, func(ctx context.Context, s *mirrorSessions) error {
		source, err := readDefinitions(ctx, s.source, st.Filter)
		if err != nil {
			return err
		}
		if err := omitExpired(ctx, s.source, source); err != nil {
			return err
		}
		theirs, err := readContents(ctx, s.source, source)
		if err != nil {
			return err
		}
		if _, err := c.catchUp(ctx, st); err != nil {
			return err
		}
		cluster, err := readDefinitions(ctx, s.local, st.Filter)
		if err != nil {
			return err
		}
		ours, err := readContents(ctx, s.local, cluster)
		differ = append(differingDefinitions(source, cluster), differingContents(theirs, ours)...)
		slices.SortFunc(differ, compareMismatches)
		return err
	})
	return differ, err
}

// catchUp waits until this node's server has applied what the source has committed so far. It reports
// whether all of that has arrived.
func (c *cutover) catchUp(ctx context.Context, st State) (complete bool, err error) {
	err = c.account.withSource(st, func(src *source) error {
		last, err := src.end(ctx)
		if err == nil {
			// Continue after a timeout. Under constant load, the cluster's log may always lack some
			// transaction that the source has just committed.
			complete = await(ctx, catchUpTimeout, func() bool { return c.logContains(st, last, c.stream.Load()) }) == nil
		}
		return err
	})
	if err != nil {
		return false, err
	}
	return complete, c.awaitApplied(ctx, readyTimeout, c.voidedAt())
}
