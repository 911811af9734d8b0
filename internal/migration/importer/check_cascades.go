package importer

import (
	"context"
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/catalog"
	"github.com/phxsql/phxsql/internal/mysql/table"
)

// cascades warns about tables that are on a cycle of ON DELETE CASCADE foreign keys. Since MySQL
// 9.6, the SQL layer handles foreign keys by default (innodb_native_foreign_keys = OFF), and limits
// the number of tables in a cascade. On a cycle, a DELETE can exceed the limit and fail with error
// 6575, although the same DELETE succeeds if InnoDB handles the foreign keys.
func (c *checker) cascades(ctx context.Context) error {
	if c.variables["innodb_native_foreign_keys"] != "OFF" || c.source.variables["innodb_native_foreign_keys"] == "OFF" {
		return nil
	}
	keys, err := catalog.ForeignKeys(ctx, c.conn)
	keys = slices.DeleteFunc(keys, func(k catalog.ForeignKey) bool {
		return IsSystemSchema(k.Child.Schema) || !c.source.selects(k.Child.Schema, k.Child.Name)
	})
	c.report.addFor(cascadeCycles(keys), Finding{
		Name: "recursive_cascades", Severity: Warning,
		What: "tables to which ON DELETE CASCADE returns: the cluster's MySQL can refuse a DELETE that the source server accepts (error 6575)",
		Do:   "phxsql config set mysqld.innodb_native_foreign_keys ON, which takes effect at a restart; cascades are then not logged, as on the source server",
	})
	return err
}

// cascadeCycles returns the tables that are on a cycle of ON DELETE CASCADE foreign keys.
func cascadeCycles(keys []catalog.ForeignKey) (names []string) {
	children := map[table.Name][]table.Name{}
	for _, k := range keys {
		if k.OnDelete == "CASCADE" || k.OnDelete == "" { // the action is empty if the account may not see it
			children[k.Parent] = append(children[k.Parent], k.Child)
		}
	}
	for start, first := range children {
		reached := map[table.Name]bool{}
		for queue := slices.Clone(first); len(queue) > 0; queue = queue[1:] {
			if t := queue[0]; !reached[t] {
				reached[t], queue = true, append(queue, children[t]...)
			}
		}
		if reached[start] {
			names = append(names, start.String())
		}
	}
	slices.Sort(names)
	return names
}
