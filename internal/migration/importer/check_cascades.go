package importer

import (
	"context"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/defects"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/sql/schema"
)

// cascades reports the tables that the defects of foreign keys in the cluster's MySQL would affect.
// A new cluster avoids these defects by default.
func (c *checker) cascades(ctx context.Context) error {
	if c.variables == nil {
		return nil
	}
	keys, err := table.Loader(ctx, c.conn).ForeignKeys()
	keys = slices.DeleteFunc(keys, func(k schema.ForeignKey) bool {
		return IsSystemSchema(k.Child.Schema) || !c.source.selects(k.Child.Schema, k.Child.Name)
	})
	inventory := defects.Inventory{ForeignKeys: keys}
	var names, tables []string
	var remedy string
	for _, f := range inventory.Find(defects.Target{Release: c.variables["version"], Variables: c.variables}) {
		if f.Name == defects.RecursiveCascades {
			c.report.addFor(f.Affected, Finding{Name: f.Name, Severity: Warning, What: "in the cluster, " + f.Summary, Do: f.Remedy})
			continue
		}
		names = append(names, f.Name)
		tables = append(tables, f.Affected...)
		remedy = f.Remedy
	}
	slices.Sort(tables)
	c.report.addFor(slices.Compact(tables), Finding{
		Name: "cascade_defects", Severity: Blocker, Do: remedy,
		What: "parent tables whose cascades the cluster's MySQL can execute wrongly without an error (" + strings.Join(names, ", ") + ")",
	})
	return err
}
