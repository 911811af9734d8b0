package importer

import (
	"context"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// omissions lists the features that an import does not copy, each with a query that returns the
// affected objects. If the source's MySQL release lacks a feature, the query fails, and the error
// is ignored.
var omissions = []struct {
	Finding
	query    string
	ofTables bool // each row begins with a schema and a table, to which the filter applies
}{
	{Finding{Name: "histograms", Severity: Warning, What: "histograms are not copied, which can change query plans",
		Do: "after the cut-over, run ANALYZE TABLE ... UPDATE HISTOGRAM ON for these columns"},
		"SELECT schema_name, table_name, column_name FROM information_schema.column_statistics", true},
	{Finding{
		Name: "tablespaces", Severity: Note,
		What: "general tablespaces are not copied: each of their tables gets a file of its own", Do: "no action is needed",
	},
		"SELECT DISTINCT tablespace_name FROM information_schema.files WHERE engine = 'InnoDB' AND file_type = 'TABLESPACE'" +
			" AND tablespace_name NOT LIKE 'innodb\\_%' AND tablespace_name NOT LIKE '%/%' AND tablespace_name <> 'mysql'", false},
	{Finding{Name: "plugins", Severity: Warning, What: "installed plugins are not carried over", Do: "make sure that applications do not depend on them"},
		"SELECT plugin_name FROM information_schema.plugins WHERE plugin_library IS NOT NULL AND plugin_status = 'ACTIVE'" +
			" AND plugin_name <> 'clone' AND plugin_name NOT LIKE 'rpl\\_semi\\_sync%'", false},
	{Finding{Name: "components", Severity: Warning, What: "installed components are not carried over", Do: "make sure that applications do not depend on them"},
		"SELECT component_urn FROM mysql.component", false},
	{Finding{Name: "password_history", Severity: Warning, What: "the password history is not copied, so these accounts can reuse earlier passwords",
		Do: "no action is needed, unless a policy forbids that"},
		"SELECT DISTINCT CONCAT(user, '@', host) FROM mysql.password_history", false},
}

// omissions reports the features in use on the source server that the import does not copy, such as
// histograms and plugins.
func (c *checker) omissions(ctx context.Context) error {
	if c.member {
		return nil // the source is a cluster, so its plugins and components were installed by the agent
	}
	for _, o := range omissions {
		rows, err := c.list(ctx, o.query)
		if err != nil && !wire.IsServerError(err) {
			return err
		}
		var objects []string
		for _, r := range rows {
			if !o.ofTables || c.source.selects(r[0], r[1]) {
				objects = append(objects, strings.Join(r, "."))
			}
		}
		slices.Sort(objects)
		o.Do = c.worded(o.Do)
		c.report.addFor(objects, o.Finding)
	}
	return nil
}
