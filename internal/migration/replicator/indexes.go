package replicator

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/migration/filter"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// MySQL creates an index for a foreign key that has none. It silently drops that index when another
// one begins with the same columns, and renames it when the foreign key is added again under another
// name, as pt-online-schema-change does. SHOW CREATE TABLE does not tell such an index from an
// explicit one, so its copy in the cluster is explicit, and outlives these statements. The cut-over
// therefore repeats what the source has done implicitly.

// index describes an index of a table.
type index struct {
	name string
	// parts has one element per key part. That of a whole column in ascending order is its quoted name.
	parts []string
	plain bool // a nonunique B-tree index on whole columns in ascending order
}

func readIndexes(ctx context.Context, s table.Session, selected filter.Filter) (map[table.Name][]index, error) {
	rows, err := table.Strings(ctx, s, `SELECT table_schema, table_name, index_name, LOWER(COALESCE(column_name, '')), non_unique,
		column_name IS NOT NULL AND sub_part IS NULL AND NOT collation <=> 'D' AND index_type NOT IN ('FULLTEXT', 'SPATIAL')
		FROM information_schema.statistics ORDER BY BINARY table_schema, BINARY table_name, index_name, seq_in_index`)
	if err != nil {
		return nil, fmt.Errorf("list indexes: %w", err)
	}
	all := map[table.Name][]index{}
	for _, r := range rows {
		name := table.Name{Schema: r[0], Name: r[1]}
		if isSystem(selected, name.Schema) || !selected.Table(name.Schema, name.Name) {
			continue
		}
		if n := len(all[name]); n == 0 || all[name][n-1].name != r[2] {
			all[name] = append(all[name], index{name: r[2], plain: r[4] == "1"})
		}
		last := &all[name][len(all[name])-1]
		part := sqltext.Name(r[3])
		if r[5] != "1" {
			part = "other"
			last.plain = false
		}
		last.parts = append(last.parts, part)
	}
	return all, nil
}

// implicitIndexChanges returns the clauses of ALTER TABLE that rename or drop the cluster's indexes
// which the source has replaced. An index that no index of the source covers is left alone.
func implicitIndexChanges(source, cluster []index) (clauses []string) {
	lacks := func(all []index, name string) bool {
		return !slices.ContainsFunc(all, func(i index) bool { return strings.EqualFold(i.name, name) })
	}
	missing := slices.DeleteFunc(slices.Clone(source), func(i index) bool { return !lacks(cluster, i.name) })
	for _, extra := range cluster {
		if !extra.plain || !lacks(source, extra.name) {
			continue
		}
		renamed := slices.IndexFunc(missing, func(i index) bool { return i.plain && slices.Equal(i.parts, extra.parts) })
		covered := slices.ContainsFunc(source, func(i index) bool {
			return !lacks(cluster, i.name) && len(i.parts) >= len(extra.parts) && slices.Equal(i.parts[:len(extra.parts)], extra.parts)
		})
		switch {
		case renamed >= 0:
			clauses = append(clauses, "RENAME INDEX "+sqltext.Name(extra.name)+" TO "+sqltext.Name(missing[renamed].name))
			missing = slices.Delete(missing, renamed, renamed+1)
		case covered:
			clauses = append(clauses, "DROP INDEX "+sqltext.Name(extra.name))
		}
	}
	return clauses
}

// alignIndexes applies implicitIndexChanges to all tables. It skips a table whose indexes may
// differ only because DDL is on its way to the cluster.
func (c *cutover) alignIndexes(ctx context.Context, st State) error {
	var statements []Statement
	err := c.mirror.withNewConn(ctx, st, func(ctx context.Context, s *mirrorSessions) error {
		before, err := readIndexes(ctx, s.source, st.Filter)
		if err != nil {
			return err
		}
		if complete, err := c.catchUp(ctx, st); err != nil || !complete {
			return err
		}
		cluster, err := readIndexes(ctx, s.local, st.Filter)
		if err != nil {
			return err
		}
		after, err := readIndexes(ctx, s.source, st.Filter)
		for name := range after {
			clauses := implicitIndexChanges(after[name], cluster[name])
			if len(clauses) > 0 && reflect.DeepEqual(before[name], after[name]) && !st.Protected.has(name.Schema, name.Name) {
				statements = append(statements, Statement{Text: "ALTER TABLE " + name.Quoted() + " " + strings.Join(clauses, ", ")})
			}
		}
		return err
	})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, mirrorTimeout)
	defer cancel()
	return c.mirror.applier.execute(ctx, statements...)
}
