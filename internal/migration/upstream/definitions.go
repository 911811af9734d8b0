package upstream

import (
	"context"
	"fmt"
	"slices"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/migration/filter"
	"github.com/phxsql/phxsql/internal/mysql/catalog"
	"github.com/phxsql/phxsql/internal/mysql/table"
)

// The definitions on the source and in the cluster can differ even though replication reported no
// error. This happens after DDL with sql_log_bin = 0, or after a statement was skipped or replaced.
// Only the names of objects are compared, because the text of a definition differs between MySQL
// releases.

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

// differingDefinitions describes the definitions that exist on only one side: on the source or in
// the cluster. Columns and indexes are reported only for tables that exist on both sides. Other
// objects are reported only if the cluster lacks them, because the cluster may have additional
// objects of its own.
func differingDefinitions(source, cluster map[definition]bool) (differ []string) {
	shared := func(d definition) bool {
		t := definition{"table", d.schema, d.table, ""}
		return source[t] && cluster[t]
	}
	for d := range source {
		if !cluster[d] && (d.table == "" || d.name == "" || shared(d)) {
			differ = append(differ, d.String()+" is missing")
		}
	}
	for d := range cluster {
		if !source[d] && shared(d) {
			differ = append(differ, d.String()+" is not on the source")
		}
	}
	slices.Sort(differ)
	return differ
}

// compareDefinitions returns a notice if object definitions differ between the source and the
// cluster. It compares twice, because the cluster may not have applied the source's latest DDL yet.
func (c *cutover) compareDefinitions(ctx context.Context, st State) []api.Problem {
	differ, err := c.diffDefinitions(ctx, st)
	if err == nil && len(differ) > 0 {
		var again []string
		again, err = c.diffDefinitions(ctx, st)
		differ = slices.DeleteFunc(differ, func(d string) bool { _, found := slices.BinarySearch(again, d); return !found })
	}
	switch {
	case err != nil:
		return []api.Problem{{Name: "definitions_unread", Reason: "definitions were not compared with the source: " + err.Error(),
			Hint: "compare them with mysqldump --no-data"}}
	case len(differ) > 0:
		return []api.Problem{notice("definitions_differ", "definitions differ from the source", differ, "run the missing DDL in the cluster")}
	}
	return nil
}

func (c *cutover) diffDefinitions(ctx context.Context, st State) (differ []string, err error) {
	err = c.mirror.withNewConn(ctx, st, func(ctx context.Context, s *mirrorSessions) error {
		source, err := readDefinitions(ctx, s.source, st.Filter)
		if err != nil {
			return err
		}
		if err := c.awaitApplied(ctx, readyTimeout, c.voidedAt()); err != nil {
			return err
		}
		cluster, err := readDefinitions(ctx, s.local, st.Filter)
		differ = differingDefinitions(source, cluster)
		return err
	})
	return differ, err
}
