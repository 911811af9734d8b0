package importer

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/catalog"
)

// mariaDBChecks lists the checks of a MariaDB server in the order in which they run.
var mariaDBChecks = []check{
	{"table sizes", (*checker).sizes},
	{"the account's privileges", (*checker).mariaDBPrivileges},
	{"definitions", (*checker).definitions},
	{"writers", (*checker).mariaDBWriters},
	{"definitions", (*checker).mariaDBDefinitions},
	{"sequences and packages", (*checker).mariaDBObjects},
	{"tables", (*checker).tables},
	{"JSON columns", (*checker).mariaDBDocuments},
	{"foreign keys", (*checker).foreignKeys},
	{"cascades", (*checker).cascades},
	{"the filter", (*checker).selection},
	{"stored programs", (*checker).storedPrograms},
	{"accounts", (*checker).accounts},
	{"accounts", (*checker).mariaDBAccounts},
	{"stopwords", (*checker).stopwords},
	{"what is not copied", (*checker).omissions},
	{"the MySQL series", (*checker).engine},
	{"options", (*checker).requiredTLS},
	{"options", withoutQueries((*assessment).mariaDBOptions)},
	{"new sessions", (*checker).sessions},
	{"time zones", (*checker).timeZones},
	{"letter case", withoutQueries((*assessment).letterCase)},
	{"XA transactions", (*checker).preparedTransactions},
	{"the cluster", (*checker).cluster},
	{"the cluster", (*checker).residents},
	{"definitions", (*checker).tryDefinitions},
	{"differences", withoutQueries((*assessment).mariaDBAdvice)},
}

func (c *checker) mariaDBPrivileges(ctx context.Context) error {
	have, err := globalPrivileges(ctx, c.conn)
	lacks := slices.DeleteFunc([]string{"SELECT", "PROCESS", "SHOW VIEW", "TRIGGER", "EVENT"}, func(p string) bool { return have[p] || have["ALL PRIVILEGES"] })
	if err == nil && len(lacks) > 0 {
		c.report.add(Finding{Name: "privileges", Severity: Blocker, What: "the account lacks " + strings.Join(lacks, ", "),
			Do: "GRANT SELECT, PROCESS, SHOW VIEW, TRIGGER, EVENT, CREATE TEMPORARY TABLES ON *.* to it"})
	}
	return err
}

// mariaDBWriters reports what can still write to the source server after the copy, such as accounts
// that bypass read_only, scheduled events and replication. These writes would never reach the
// cluster.
func (c *checker) mariaDBWriters(ctx context.Context) error {
	if needsReadOnly := c.mariaDBWritable(); !needsReadOnly {
		return nil
	}
	accounts, _, err := readAccounts(ctx, c.conn)
	if err != nil {
		return err
	}
	events, err := catalog.Events(ctx, c.conn, migrated)
	if err != nil {
		return err
	}
	appliers, err := c.list(ctx, "SELECT 1 FROM information_schema.processlist WHERE command = 'Slave_SQL' LIMIT 1")
	c.exemptWriters(accounts, events, len(appliers) > 0)
	return err
}

// mariaDBDefinitions reports what changes when the definitions are translated from MariaDB to
// MySQL. It reads the definitions again, because c.objects holds only the translations.
func (c *checker) mariaDBDefinitions(ctx context.Context) error {
	originals, err := c.source.schemas(ctx, c.conn)
	if err != nil {
		return err
	}
	for _, o := range byKind(c.objects, catalog.Contents...) {
		original, err := catalog.Read(ctx, c.conn, o.ID)
		if err != nil {
			return fmt.Errorf("read %v on the source server: %w", o, err)
		}
		originals = append(originals, original)
	}
	c.mariaDBChanges(originals)
	return nil
}

// mariaDBObjects reports the kinds of objects that MySQL lacks.
func (c *checker) mariaDBObjects(ctx context.Context) error {
	for _, kind := range []struct {
		Finding
		query string // returns a schema, a table name or '', and the text to show
	}{
		{Finding{Name: "sequences", What: "sequences are not copied, because MySQL has none",
			Do: "replace them with AUTO_INCREMENT columns or a table of counters"},
			"SELECT table_schema, table_name, CONCAT(table_schema, '.', table_name) FROM information_schema.tables WHERE table_type = 'SEQUENCE'"},
		{Finding{Name: "packages", What: "packages are not copied, because MySQL has none", Do: "rewrite them as stored procedures and functions"},
			"SELECT routine_schema, '', CONCAT(routine_schema, '.', routine_name) FROM information_schema.routines WHERE routine_type = 'PACKAGE'"},
		{Finding{Name: "database_comments", What: "comments on databases are not copied, because MySQL has none", Do: "keep them elsewhere if you need them"},
			"SELECT schema_name, '', schema_name FROM information_schema.schemata WHERE schema_comment <> ''"},
	} {
		rows, err := c.source.listSelected(ctx, c.conn, kind.query+" ORDER BY 3")
		if err != nil {
			return err
		}
		var names []string
		for _, r := range rows {
			if !IsSystemSchema(r[0]) {
				names = append(names, r[2])
			}
		}
		kind.Severity = Blocker
		c.report.addFor(names, kind.Finding)
	}
	return nil
}

// mariaDBAccounts reports the properties of accounts that MySQL cannot express.
func (c *checker) mariaDBAccounts(ctx context.Context) error {
	accounts, _, err := readAccounts(ctx, c.conn)
	var lost []string
	lossless := true
	for _, a := range c.source.selectAccounts(accounts, c.objects) {
		if a.Imports() && len(a.Lost) > 0 {
			lossless = lossless && a.LosesOnlyAdministration()
			lost = append(lost, a.String()+": "+strings.Join(a.Lost, ", "))
		}
	}
	c.report.addFor(lost, Finding{Name: "account_features", Severity: stopsUnless(lossless), What: "properties of accounts and roles that are not copied",
		Do: "no action is needed, unless applications depend on them"})
	return err
}
