package importer

import (
	"fmt"
	"maps"
	"slices"

	"github.com/phxsql/phxsql/internal/migration/filter"
	"github.com/phxsql/phxsql/internal/mysql/catalog"
	"github.com/phxsql/phxsql/internal/mysql/table"
)

// unmatchedPatterns reports the filter's patterns that match nothing. The argument lists what the
// source has, each as a schema and a table name. An empty table name means the schema itself.
func (a *assessment) unmatchedPatterns(tables [][]string) {
	var unmatched []string
	for _, pattern := range slices.Concat(a.source.Filter.Include, a.source.Filter.Exclude) {
		f := filter.Filter{Include: []string{pattern}, IgnoreCase: a.source.Filter.IgnoreCase}
		if !slices.ContainsFunc(tables, func(t []string) bool { return f.Table(t[0], t[1]) }) {
			unmatched = append(unmatched, pattern)
		}
	}
	severity := Warning
	if len(a.objects) == 0 { // the import would succeed without copying anything
		severity = Blocker
	}
	a.report.addFor(unmatched, Finding{Name: "filter_unmatched", Severity: severity, What: "patterns that match nothing on the source server",
		Do: "check their spelling and letter case"})
}

// excludedTables reports the consequences of excluding tables, such as selected objects that depend
// on them. The argument is that of unmatchedPatterns.
func (a *assessment) excludedTables(tables [][]string) {
	excluded := map[table.Name]bool{}
	for _, t := range tables {
		excluded[table.Name{Schema: t[0], Name: t[1]}] = t[1] != "" && !a.source.selects(t[0], t[1])
	}
	if slices.Contains(slices.Collect(maps.Values(excluded)), true) && !a.facts.CopyOnly {
		a.report.add(Finding{
			Name: "filter_cutover", Severity: Warning, What: "the cut-over makes the whole source server read-only, including the tables that are not migrated",
			Do: "if applications write to those, lock their access to the migrated ones after the cut-over, " +
				"and turn off read_only on the source; that rules out a failback",
		})
	}
	var keys, code []string
	for _, o := range a.objects {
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
	a.report.addFor(slices.Compact(keys), Finding{
		Name: "filter_foreign_keys", Severity: Blocker, What: "foreign keys to excluded tables: the cluster would reject new rows and miss cascaded changes",
		Do: "select both tables or neither, or drop the foreign key",
	})
	a.report.addFor(slices.Compact(code), Finding{
		Name: "filter_references", Severity: Warning,
		What: "views and stored programs that use excluded tables fail in the cluster, unless it has those tables",
		Do:   "select those tables too, --exclude the view, or change the program in the cluster",
	})
}
