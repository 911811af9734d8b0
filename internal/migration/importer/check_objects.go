package importer

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/migration/hosting"
	"github.com/phxsql/phxsql/internal/mysql/catalog"
	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/rowsafety"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/sql/schema"
)

// unsupportedEngines are the storage engines that keep their rows outside the table, or store no
// rows at all.
var unsupportedEngines = []string{"BLACKHOLE", "FEDERATED", "MRG_MYISAM", "NDB", "NDBCLUSTER"}

// definitions reads the object definitions from the source server, for use by later checks.
func (c *checker) definitions(ctx context.Context) (err error) {
	var unreadable []string
	c.objects, unreadable, err = c.source.objects(ctx, c.conn)
	c.report.addFor(unreadable, Finding{
		Name: "definitions_unreadable", Severity: Blocker, What: "objects whose exact definition cannot be read", Do: unreadableHint,
	})
	return err
}

// tables reports tables that do not use InnoDB, have no primary key, or are encrypted.
func (c *checker) tables(ctx context.Context) error {
	tables, err := c.source.tables(ctx, c.conn)
	if err != nil {
		return err
	}
	keyed, err := c.names(ctx,
		"SELECT table_schema, table_name FROM information_schema.statistics "+
			"WHERE index_name = 'PRIMARY' AND seq_in_index = 1 AND table_schema NOT IN ("+systemSchemas+")")
	if err != nil {
		return err
	}
	has := map[string]bool{}
	for _, k := range keyed {
		has[k] = true
	}
	var others, unsupported, keyless, encrypted []string
	for _, t := range tables {
		name := t.Table.String()
		switch {
		case slices.Contains(unsupportedEngines, strings.ToUpper(t.Engine)), t.Engine == "":
			unsupported = append(unsupported, fmt.Sprintf("%s (%s)", name, t.Engine))
		case !t.IsInnoDB():
			others = append(others, fmt.Sprintf("%s (%s)", name, t.Engine))
		}
		if !has[name] {
			keyless = append(keyless, name)
		}
		if strings.Contains(strings.ToUpper(strings.NewReplacer(`"`, "", "'", "").Replace(t.Options)), "ENCRYPTION=Y") {
			encrypted = append(encrypted, name)
		}
	}
	c.report.addFor(unsupported, Finding{Name: "engine_refused", Severity: Blocker, What: "tables of storage engines that a cluster does not support",
		Do: "ALTER TABLE ... ENGINE = InnoDB, or --exclude them"})
	c.report.addFor(others, Finding{
		Name: "not_innodb", Severity: Blocker,
		What: "nontransactional tables: they are converted to InnoDB, and the import fails if they keep changing while they are copied; " +
			c.worded("a change that is undone during the copy is not noticed"+cutoverProof),
		Do: "ALTER TABLE ... ENGINE = InnoDB on the source server; or stop writes to them during the copy, and --accept not_innodb",
	})
	c.report.addFor(keyless, Finding{
		Name: "no_primary_key", Severity: Warning,
		What: "tables without a primary key: members scan the table to apply a change, and only one session copies it",
		Do:   "add a key on the source server: ALTER TABLE ... ADD id BIGINT UNSIGNED AUTO_INCREMENT PRIMARY KEY",
	})
	spatial, err := c.list(ctx, "SELECT table_schema, table_name FROM information_schema.statistics WHERE index_type = 'SPATIAL'")
	c.report.addFor(slices.DeleteFunc(slices.Clone(keyless), func(name string) bool {
		return !slices.ContainsFunc(spatial, func(r []string) bool { return r[0]+"."+r[1] == name })
	}), Finding{
		Name: "spatial_without_key", Severity: Blocker,
		What: "tables with a SPATIAL index and no primary key: MySQL cannot replicate an UPDATE or DELETE of them",
		Do:   "add a primary key on the source server",
	})
	c.report.addFor(encrypted, Finding{Name: "encrypted", Severity: Warning, What: "encrypted tables: every member needs a keyring",
		Do: "set encryption.key_dir on all members, or ALTER TABLE ... ENCRYPTION = 'N' first"})
	return err
}

// jsonColumns reports the limitations of copying JSON columns from MySQL 5.7; see package table.
func (c *checker) jsonColumns(ctx context.Context) error {
	if !c.source.Version.Before(8, 0, 0) {
		return nil
	}
	rows, err := c.source.listSelected(ctx, c.conn,
		"SELECT table_schema, table_name, column_name FROM information_schema.columns "+
			"WHERE data_type = 'json' AND table_schema NOT IN ("+systemSchemas+") ORDER BY 1, 2, 3")
	var columns []string
	for _, r := range rows {
		columns = append(columns, strings.Join(r, "."))
	}
	c.report.addFor(columns, Finding{
		Name: "json_types", Severity: Warning,
		What: "MySQL 5.7 does not expose all types inside JSON documents: an unsigned integer can become signed, " +
			"a decimal in a document above 2 KiB can become a double with the same digits, " +
			"and a document with more than 4,096 members or elements can stop the copy",
		Do: "no action is needed for smaller documents that applications wrote as text; otherwise upgrade the source server to 8.0 first",
	})
	return err
}

// foreignKeys reports foreign keys that do not reference a complete unique key. MySQL 8.4 and later
// reject such foreign keys by default.
func (c *checker) foreignKeys(ctx context.Context) error {
	if c.variables["restrict_fk_on_non_standard_key"] == "OFF" {
		return nil
	}
	refs, err := table.Loader(ctx, c.conn).ForeignKeys()
	refs = slices.DeleteFunc(refs, func(k schema.ForeignKey) bool {
		return IsSystemSchema(k.Child.Schema) || !c.source.selects(k.Child.Schema, k.Child.Name)
	})
	if err != nil || len(refs) == 0 {
		return err
	}
	keys, err := c.list(ctx, `SELECT table_schema, table_name, GROUP_CONCAT(column_name ORDER BY seq_in_index SEPARATOR '\n') FROM information_schema.statistics
		WHERE non_unique = 0 AND table_schema NOT IN (`+systemSchemas+`) GROUP BY table_schema, table_name, index_name`)
	if err != nil {
		return err
	}
	unique := map[string]bool{}
	for _, k := range keys {
		unique[strings.ToLower(strings.Join(k, "\n"))] = true
	}
	var loose []string
	for _, k := range refs {
		if !unique[strings.ToLower(k.Parent.Schema+"\n"+k.Parent.Name+"\n"+strings.Join(k.ParentColumns, "\n"))] {
			loose = append(loose, fmt.Sprintf("%v: %s", k.Child, k.Name))
		}
	}
	c.report.addFor(loose, Finding{
		Name: "loose_foreign_keys", Severity: Blocker, ChangesSetting: true, What: "foreign keys that do not reference a whole unique key",
		Do: "add such a key, or drop them; or allow them: phxsql config set mysqld.restrict_fk_on_non_standard_key OFF",
	})
	return nil
}

// storedPrograms reports loadable functions, and stored programs that would fail when they run in
// the cluster.
func (c *checker) storedPrograms(ctx context.Context) error {
	var broken, collated, writers, hosted []string
	for _, o := range byKind(c.objects, catalog.Function, catalog.Procedure, catalog.View, catalog.Trigger, catalog.Event) {
		outline := o.Outline()
		if m := unsupportedSyntax(outline); m != "" {
			broken = append(broken, fmt.Sprintf("%s.%s: %s", o.Schema, o.Name, m))
		}
		if c.source.Version.Before(8, 0, 1) && rewrite.ConvertsToUTF8MB4(o.Text, o.Mode()) {
			collated = append(collated, o.Schema+"."+o.Name)
		}
		if routine := hosting.UsedRoutine(outline); routine != "" && c.service != hosting.None {
			hosted = append(hosted, fmt.Sprintf("%s.%s: %s", o.Schema, o.Name, routine))
		}
		if changes, err := rowsafety.ChangesSystemSchema(ctx, c.conn, o); err != nil {
			return err
		} else if changes {
			writers = append(writers, o.Schema+"."+o.Name)
		}
	}
	c.report.addFor(writers, Finding{
		Name: "changes_mysql_schema", Severity: Blocker,
		What: "stored programs and updatable views that can change the mysql schema: in a cluster, each such change fails and causes a failover",
		Do:   "drop or change them on the source server; define such a view with ALGORITHM = TEMPTABLE",
	})
	c.report.addFor(hosted, Finding{
		Name: "service_routines", Severity: Blocker,
		What: "stored programs and views that use a routine of " + string(c.service) + ": in the cluster they fail, as do writes that fire such a trigger",
		Do:   "drop or change them on the source server, or accept this and change them in the cluster after the cut-over",
	})
	c.report.addFor(collated, Finding{
		Name: "utf8mb4_collation", Severity: Warning,
		What: "stored programs and views that convert to utf8mb4, whose default collation is no longer utf8mb4_general_ci: comparisons can change or fail",
		Do:   "add COLLATE utf8mb4_general_ci after each CAST, CONVERT and _utf8mb4 literal on the source server",
	})
	c.report.addFor(broken, Finding{
		Name: "removed_functions", Severity: Warning, What: "stored programs and views that use a feature that MySQL has removed or a cluster does not allow",
		Do: "change them on the source server",
	})
	functions, err := c.names(ctx, "SELECT name FROM mysql.func")
	c.report.addFor(functions, Finding{Name: "loadable_functions", Severity: Warning,
		What: "loadable functions (CREATE FUNCTION ... SONAME) are not migrated", Do: "replace them with stored functions or application code"})
	return err
}

// referenceSystems reports user-defined spatial reference systems that the cluster lacks.
func (c *checker) referenceSystems(ctx context.Context) error {
	const query = "SELECT srs_id, srs_name FROM information_schema.st_spatial_reference_systems WHERE srs_id <> 0 AND NOT organization <=> 'EPSG'"
	if c.source.Version.Before(8, 0, 11) {
		return nil
	}
	theirs, err := c.list(ctx, query)
	var ours [][]string
	if err == nil && len(theirs) > 0 && c.target != nil {
		ours, err = table.Strings(ctx, c.target.db, query)
	}
	var missing []string
	for _, srs := range theirs {
		if !slices.ContainsFunc(ours, func(r []string) bool { return r[0] == srs[0] }) {
			missing = append(missing, srs[0]+" ("+srs[1]+")")
		}
	}
	c.report.addFor(missing, Finding{
		Name: "spatial_reference_systems", Severity: Blocker,
		What: "user-defined spatial reference systems are not copied, and coordinates in them would be misread",
		Do: "accept this, and while the import replicates, repeat each definition on the source with " +
			"CREATE OR REPLACE SPATIAL REFERENCE SYSTEM; a column with such an SRID attribute cannot be migrated",
	})
	return err
}
