package importer

import (
	"context"
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/catalog"
	"github.com/phxsql/phxsql/internal/mysql/rowsafety"
)

// cascadeTriggers reports the triggers that depend on a source server's executing foreign key
// actions in its SQL layer, if the cluster uses InnoDB's native foreign keys.
func (c *checker) cascadeTriggers(ctx context.Context) error {
	const option = "innodb_native_foreign_keys"
	triggers := byKind(c.objects, catalog.Trigger)
	if c.source.variables[option] != "OFF" || c.variables[option] == "OFF" || len(triggers) == 0 {
		return nil
	}
	const remedy = "or use a cluster on MySQL 9.7 with: phxsql config set mysqld." + option + " OFF"
	if c.source.on("enable_cascade_triggers") {
		c.report.add(Finding{
			Name: "cascade_triggers", Severity: Blocker, ChangesSetting: true,
			What: "enable_cascade_triggers is on, and in the cluster a foreign key action fires no trigger",
			Do:   "turn it off on the source server if applications do not depend on it; " + remedy + " mysqld.enable_cascade_triggers ON",
		})
	}
	query := func(text string) ([][]string, error) { return c.list(ctx, text) }
	reasons, err := rowsafety.Session{Query: query}.NeedLoggedCascades(func(schema, name string) bool {
		return slices.ContainsFunc(triggers, func(t Object) bool { return t.Schema == schema && t.Name == name })
	})
	c.report.addFor(reasons, Finding{
		Name: "trigger_cycles", Severity: Blocker, ChangesSetting: true,
		What: "BEFORE triggers that change their own row through a foreign key, which would stop the cluster's followers",
		Do:   "make them AFTER triggers on the source server; " + remedy,
	})
	return err
}
