package importer

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/phxsql/phxsql/internal/migration/filter"
	"github.com/phxsql/phxsql/internal/mysql/catalog"
	"github.com/phxsql/phxsql/internal/mysql/table"
)

// selection checks the import's filter. It reports patterns that match nothing, and selected
// objects that depend on excluded tables.
func (c *checker) selection(ctx context.Context) error {
	if c.source.Filter.Empty() {
		return nil
	}
	tables, err := c.list(ctx, `SELECT schema_name, '' FROM information_schema.schemata WHERE schema_name NOT IN (`+systemSchemas+`)
		UNION ALL SELECT table_schema, table_name FROM information_schema.tables WHERE table_schema NOT IN (`+systemSchemas+`)`)
	if err != nil {
		return err
	}
	var unmatched []string
	for _, pattern := range slices.Concat(c.source.Filter.Include, c.source.Filter.Exclude) {
		f := filter.Filter{Include: []string{pattern}, IgnoreCase: c.source.Filter.IgnoreCase}
		if !slices.ContainsFunc(tables, func(t []string) bool { return f.Table(t[0], t[1]) }) {
			unmatched = append(unmatched, pattern)
		}
	}
	severity := Warning
	if len(c.objects) == 0 { // the import would succeed without copying anything
		severity = Blocker
	}
	c.report.addFor(unmatched, Finding{Name: "filter_unmatched", Severity: severity, What: "patterns that match nothing on the source server",
		Do: "check their spelling and letter case"})
	excluded := map[table.Name]bool{}
	for _, t := range tables {
		excluded[table.Name{Schema: t[0], Name: t[1]}] = t[1] != "" && !c.source.selects(t[0], t[1])
	}
	if slices.Contains(slices.Collect(maps.Values(excluded)), true) && !c.facts.CopyOnly {
		c.report.add(Finding{
			Name: "filter_cutover", Severity: Warning, What: "the cut-over makes the whole source server read-only, including the tables that are not migrated",
			Do: "if applications write to those, lock their access to the migrated ones after the cut-over, " +
				"and turn off read_only on the source; that rules out a failback",
		})
	}
	var keys, code []string
	for _, o := range c.objects {
		for _, name := range references(o) {
			text := fmt.Sprintf("%v refers to %v", o, name)
			switch {
			case !excluded[name]:
			case o.Kind == catalog.Table:
				keys = append(keys, text)
			default:
				code = append(code, text)
			}
		}
	}
	c.report.addFor(slices.Compact(keys), Finding{
		Name: "filter_foreign_keys", Severity: Blocker, What: "foreign keys to excluded tables: the cluster would reject new rows and miss cascaded changes",
		Do: "select both tables or neither, or drop the foreign key",
	})
	c.report.addFor(slices.Compact(code), Finding{
		Name: "filter_references", Severity: Warning, What: "views and stored programs that use excluded tables fail in the cluster, unless it has those tables",
		Do: "select those tables too, --exclude the view, or change the program in the cluster",
	})
	return nil
}
