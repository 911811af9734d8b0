package importer

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/catalog"
	"github.com/phxsql/phxsql/internal/mysql/mysqld"
	"github.com/phxsql/phxsql/internal/mysql/sqltext"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/display"
)

// ignoredOptions are the server options that are not compared, because they do not affect query
// results or are checked separately.
var ignoredOptions = []string{
	"innodb_page_size", "max_allowed_packet", "innodb_native_foreign_keys", "restrict_fk_on_non_standard_key",
	"default_table_encryption", "innodb_default_row_format", "lower_case_table_names", "sql_generate_invisible_primary_key",
}

// renamedOptions maps the names of variables in MySQL 5.7 to their current names. Some releases
// have a variable under both names.
var renamedOptions = map[string]string{"tx_isolation": "transaction_isolation", "tx_read_only": "transaction_read_only"}

// isCompared reports whether checker.options compares the server option with the given name.
func isCompared(name string) bool {
	_, common := mysqld.CommonOption(name)
	return (common || slices.Contains(sessionOptions, name)) && !slices.Contains(ignoredOptions, name)
}

// options compares the source's and the cluster's values of the server options that affect query
// results.
func (c *checker) options(context.Context) error {
	if c.variables == nil {
		return nil
	}
	var differ, set, tokens []string
	for name, theirs := range c.source.variables {
		name = cmp.Or(renamedOptions[name], name)
		ours, known := c.variables[name]
		if !isCompared(name) || !known || sameValue(name, theirs, ours) {
			continue
		}
		if slices.Contains(mysqld.TokenOptions(), name) {
			tokens = append(tokens, name)
		}
		differ = append(differ, fmt.Sprintf("%s: %q on the source server, %q in the cluster", name, theirs, ours))
		set = append(set, "mysqld."+name+" "+display.ShellWord(currentValue(name, theirs)))
	}
	differ, set = slices.Compact(slices.Sorted(slices.Values(differ))), slices.Compact(slices.Sorted(slices.Values(set)))
	if len(set) > 0 {
		c.report.add(Finding{
			Name: "options", Severity: Warning, What: "options that change what statements store or return, or when they time out",
			Do: "if applications depend on them: phxsql config set " + strings.Join(set, " "),
		}.withObjects(differ))
	}
	slices.Sort(tokens)
	c.report.addFor(tokens, Finding{Name: "fulltext_options", Severity: Warning,
		What: "options that decide which words a FULLTEXT index holds; a member that builds the index with different values finds different rows",
		Do:   "they take effect only when a server restarts: set them, and before the copy follow 'phxsql status' until it no longer reports options_differ"})
	c.maxAllowedPacket()
	c.generatedKeys()
	if c.variables["local_infile"] == "OFF" {
		c.report.add(Finding{Name: "local_infile", Severity: Blocker, What: "the cluster does not allow LOAD DATA LOCAL, with which rows are copied",
			Do: "phxsql config set mysqld.local_infile ON"})
	}
	return nil
}

// removedModes are the SQL modes that MySQL 8.0 removed.
var removedModes = []string{"NO_AUTO_CREATE_USER", "NO_FIELD_OPTIONS", "NO_KEY_OPTIONS", "NO_TABLE_OPTIONS", "DB2", "MAXDB", "MSSQL", "MYSQL323",
	"MYSQL40", "ORACLE", "POSTGRESQL"}

func withoutRemovedModes(name, value string) string {
	if name != "sql_mode" {
		return value
	}
	return strings.Join(slices.DeleteFunc(strings.Split(value, ","), func(m string) bool { return slices.Contains(removedModes, m) }), ",")
}

// currentValue returns the value of an option as current releases spell it.
func currentValue(name, value string) string {
	if value == "utf8" || strings.HasPrefix(value, "utf8_") {
		return "utf8mb3" + strings.TrimPrefix(value, "utf8")
	}
	return withoutRemovedModes(name, value)
}

func sameValue(name, a, b string) bool {
	return strings.EqualFold(currentValue(name, a), currentValue(name, b))
}

// maxAllowedPacket compares the source's and the cluster's max_allowed_packet, which limits the
// size of a value.
func (c *checker) maxAllowedPacket() {
	theirs := c.source.number("max_allowed_packet")
	if ours := (&Source{variables: c.variables}).number("max_allowed_packet"); theirs > ours {
		c.report.add(Finding{
			Name: "max_allowed_packet", Severity: Warning,
			What: fmt.Sprintf("max_allowed_packet is %s on the source server and %s in the cluster: larger rows cannot be copied",
				display.Size(theirs), display.Size(ours)),
			Do: fmt.Sprintf("phxsql config set mysqld.max_allowed_packet %d", theirs),
		})
	}
}

// generatedKeys checks sql_generate_invisible_primary_key. If this option is on in the cluster, the
// cluster adds a key column to each copied table that has no primary key. The import cannot avoid
// that, because no client may turn the option off for its session.
func (c *checker) generatedKeys() {
	const option = "sql_generate_invisible_primary_key"
	var keyless []string
	for _, o := range byKind(c.objects, catalog.Table) {
		if !strings.Contains(o.Text, "\n  PRIMARY KEY (") {
			keyless = append(keyless, o.Schema+"."+o.Name)
		}
	}
	switch theirs, ours := c.source.on(option), c.variables[option] == "ON"; {
	case ours && len(keyless) > 0:
		c.report.addFor(keyless, Finding{Name: "generated_keys", Severity: Blocker,
			What: "tables without a primary key, to which the cluster would add a column",
			Do:   "until the copy has ended: phxsql config set mysqld." + option + " OFF"})
	case theirs != ours:
		c.report.add(Finding{Name: "generated_keys", Severity: Warning,
			What: option + " differs, so a new table without a primary key gets other columns in the cluster",
			Do:   "after the cut-over: phxsql config set mysqld." + option + " " + cmp.Or(c.source.variables[option], "OFF")})
	}
}

// letterCase compares the source's and the cluster's lower_case_table_names. Any difference can
// stop replication, because the binary log contains table names as clients wrote them.
func (c *checker) letterCase(context.Context) error {
	theirs, ours := c.source.variables["lower_case_table_names"], c.variables["lower_case_table_names"]
	want := strings.Replace(theirs, "2", "1", 1) // Linux does not support 2
	f := Finding{
		Name: "lower_case_table_names", Severity: Blocker,
		What: fmt.Sprintf("lower_case_table_names is %s on the source server and %s in the cluster: "+
			"a name in another letter case breaks statements and stops replication",
			theirs, ours),
		Do: "create the cluster with engine.options.lower_case_table_names = " + want + " in every node's configuration; it cannot be changed later",
	}
	switch {
	case cmp.Or(ours, "0") == want:
		return nil
	case ours == "":
		f.Severity, f.What = Warning, "lower_case_table_names is "+theirs+" on the source server, and 0 by default in a cluster"
	case c.facts.CopyOnly && !slices.ContainsFunc(c.objects, func(o Object) bool { return o.Schema+o.Name != strings.ToLower(o.Schema+o.Name) }):
		f.Severity = Warning
	}
	c.report.add(f)
	return nil
}

func (c *checker) preparedTransactions(ctx context.Context) error {
	n, err := preparedXA(ctx, c.conn)
	if n > 0 {
		c.report.add(Finding{Name: "xa_prepared", Severity: Blocker,
			What: fmt.Sprintf("%d XA transactions are prepared: the copy cannot start before they end", n),
			Do:   "XA COMMIT or XA ROLLBACK them; XA RECOVER lists them"})
	}
	return err
}

// longTransactions reports transactions that can delay the cut-over.
func (c *checker) longTransactions(ctx context.Context) error {
	long, err := c.list(ctx,
		`SELECT trx_mysql_thread_id, TIMESTAMPDIFF(SECOND, trx_started, NOW()) FROM information_schema.innodb_trx `+
			`WHERE trx_started < NOW() - INTERVAL 1 MINUTE`)
	if wire.HasCode(err, wire.CodeCannotConvert) { // a running statement contains a 4-byte character; see table.Inspect
		c.report.addFor([]string{"information_schema.innodb_trx"}, Finding{Name: "transactions_unchecked", Severity: Note,
			What: "the list of transactions is unreadable while a statement with a 4-byte character runs, so long-running transactions were not checked",
			Do:   "repeat the check"})
		return nil
	}
	var names []string
	for _, r := range long {
		names = append(names, fmt.Sprintf("session %s, for %s s", r[0], r[1]))
	}
	c.report.addFor(names, Finding{Name: "long_transactions", Severity: Note, What: "long-running transactions, which can delay the cut-over",
		Do: "wait until they end, or KILL their sessions"})
	return err
}

// cluster reports the objects that already exist in the target cluster.
func (c *checker) cluster(ctx context.Context) error {
	if c.target == nil {
		c.report.add(Finding{Name: "no_cluster", Severity: Note,
			What: "without a cluster, the definitions were not tried, and options, free space and names were not compared",
			Do:   "check again with a node's configuration: --config"})
		return nil
	}
	record, err := c.target.ReadRecord(ctx)
	if err != nil {
		return err
	}
	taken, others, err := cmp.Or(record, &Record{}).foreign(ctx, c.target.db, c.objects)
	c.report.addFor(taken, Finding{Name: "names_taken", Severity: Blocker,
		What: "the cluster has objects with the same names; an import never replaces them",
		Do:   "if an earlier import has copied them, nothing is left to do; otherwise drop or rename them in the cluster"})
	if err == nil {
		err = c.schemaDefaults(ctx, record)
	}
	c.otherObjects(others)
	if record != nil {
		c.earlierCopy(record)
	}
	return err
}

// schemaDefaults finds databases that exist both on the source server and in the cluster, but with
// different default collations. A replicated CREATE TABLE in one of these databases would inherit
// the cluster's collation instead of the source's collation.
func (c *checker) schemaDefaults(ctx context.Context, record *Record) error {
	existing, err := catalog.Schemas(ctx, c.target.db, catalog.Scope{})
	var differ []string
	for _, o := range byKind(c.objects, catalog.Schema) {
		if _, imported := cmp.Or(record, &Record{}).created[o.ID]; imported {
			continue
		}
		_, want, _ := strings.Cut(o.Text[strings.LastIndexByte(o.Text, '`'):], " COLLATE ")
		if slices.ContainsFunc(existing, func(s catalog.SchemaDefaults) bool {
			return s.Name == o.Name && s.Collation != strings.Replace(want, "utf8_", "utf8mb3_", 1)
		}) {
			differ = append(differ, "ALTER DATABASE "+sqltext.Name(o.Name)+" COLLATE "+want)
		}
	}
	c.report.addFor(differ, Finding{
		Name: "database_collation", Severity: Blocker,
		What: "the cluster has databases of the same names with another default collation, which new tables would inherit",
		Do:   "run these statements in the cluster, or drop the databases there",
	})
	return err
}
