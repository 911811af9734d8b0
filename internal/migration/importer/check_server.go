package importer

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/mysqld"
)

// different are options that differ without a difference for what is stored or returned, or that
// come with the data.
var different = []string{
	"innodb_page_size", "innodb_strict_mode", "max_allowed_packet", "innodb_native_foreign_keys", "restrict_fk_on_non_standard_key",
	"default_table_encryption", "innodb_default_row_format",
}

// options compares those that change results.
func (c *checker) options(ctx context.Context) error {
	if c.variables == nil {
		return nil
	}
	var differ, set []string
	for name, theirs := range c.old.variables {
		ours, known := c.variables[name]
		if _, common := mysqld.CommonOption(name); !common || !known || slices.Contains(different, name) || sameValue(name, theirs, ours) {
			continue
		}
		differ = append(differ, fmt.Sprintf("%s: there %q, here %q", name, theirs, ours))
		if name != "lower_case_table_names" {
			set = append(set, "mysqld."+name+" "+shellWord(withoutGone(name, theirs)))
		}
	}
	slices.Sort(differ)
	slices.Sort(set)
	if len(set) > 0 {
		c.report.add(Finding{
			Name: "options", Weight: Changes, What: "options that change what statements store or return",
			Do: "if applications depend on them: phxsql config set " + strings.Join(set, " "),
		}.about(differ))
	}
	c.packets()
	c.zones()
	return c.letters(ctx)
}

// goneModes are SQL modes that today's MySQL does not have.
var goneModes = []string{"NO_AUTO_CREATE_USER", "NO_FIELD_OPTIONS", "NO_KEY_OPTIONS", "NO_TABLE_OPTIONS", "DB2", "MAXDB", "MSSQL", "MYSQL323", "MYSQL40", "ORACLE", "POSTGRESQL"}

func withoutGone(name, value string) string {
	if name != "sql_mode" {
		return value
	}
	return strings.Join(slices.DeleteFunc(strings.Split(value, ","), func(m string) bool { return slices.Contains(goneModes, m) }), ",")
}

func sameValue(name, a, b string) bool {
	return strings.EqualFold(withoutGone(name, a), withoutGone(name, b))
}

// shellWord quotes a word for a shell.
func shellWord(s string) string {
	if s != "" && !strings.ContainsFunc(s, func(r rune) bool {
		return !strings.ContainsRune("_-.,:/+", r) && (r < '0' || r > '9') && (r < 'a' || r > 'z') && (r < 'A' || r > 'Z')
	}) {
		return s
	}
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}

// packets compares the largest values.
func (c *checker) packets() {
	theirs := c.old.number("max_allowed_packet")
	if ours := (&Old{variables: c.variables}).number("max_allowed_packet"); theirs > ours {
		c.report.add(Finding{
			Name: "max_allowed_packet", Weight: Changes, What: fmt.Sprintf("it takes values of %s, the cluster of %s", size(theirs), size(ours)),
			Do: fmt.Sprintf("phxsql config set mysqld.max_allowed_packet %d", theirs),
		})
	}
}

// zones compares what both call SYSTEM.
func (c *checker) zones() {
	theirs, ours := c.old.variables, c.variables
	if theirs["time_zone"] == "SYSTEM" && ours["time_zone"] == "SYSTEM" && theirs["system_time_zone"] != ours["system_time_zone"] {
		c.report.add(Finding{
			Name: "time_zone", Weight: Changes, What: fmt.Sprintf("its time zone is %s, the cluster's is %s: NOW() and TIMESTAMP columns show other times", theirs["system_time_zone"], ours["system_time_zone"]),
			Do: "phxsql config set engine.time_zone Europe/Zurich, or whatever its machine has",
		})
	}
}

// letters compares how names of tables are told apart.
func (c *checker) letters(ctx context.Context) error {
	theirs, ours := c.old.variables["lower_case_table_names"], c.variables["lower_case_table_names"]
	if theirs == ours {
		return nil
	}
	f := Finding{
		Name: "lower_case_table_names", Weight: Changes, What: fmt.Sprintf("lower_case_table_names is %s there and %s here: statements that write names of tables with other capital letters behave differently", theirs, ours),
		Do: "make the cluster anew with engine.options.lower_case_table_names = " + theirs + " in all nodes' files; it cannot be changed later",
	}
	capital, err := c.names(ctx, "SELECT table_schema, table_name FROM information_schema.tables WHERE table_schema NOT IN ("+systemSchemas+") AND BINARY CONCAT(table_schema, table_name) <> BINARY LOWER(CONCAT(table_schema, table_name))")
	if len(capital) > 0 {
		f.Weight = Stops
		f = f.about(capital)
	}
	c.report.add(f)
	return err
}

// activity looks at what the old server does just now.
func (c *checker) activity(ctx context.Context) error {
	long, err := c.list(ctx, `SELECT trx_mysql_thread_id, TIMESTAMPDIFF(SECOND, trx_started, NOW()) FROM information_schema.innodb_trx WHERE trx_started < NOW() - INTERVAL 1 MINUTE`)
	if err != nil {
		return err
	}
	var names []string
	for _, r := range long {
		names = append(names, fmt.Sprintf("session %s, for %s s", r[0], r[1]))
	}
	if len(names) > 0 {
		c.report.add(Finding{Name: "long_transactions", Weight: Note, What: "transactions that have been open for long: the copy begins, and the cluster takes over, when no statement runs for long", Do: "wait for their end, or KILL the session"}.about(names))
	}
	prepared, err := c.list(ctx, "XA RECOVER")
	const noPrivilege = 1401 // what XA RECOVER says to who may not ask
	if err != nil && !isRefused(err, append([]uint16{noPrivilege}, denied...)...) {
		return err
	}
	if len(prepared) > 0 {
		c.report.add(Finding{Name: "xa_prepared", Weight: Stops, What: fmt.Sprintf("%d prepared XA transactions: they are in neither the copy nor what follows it", len(prepared)), Do: "XA COMMIT or XA ROLLBACK them; XA RECOVER lists them"})
	}
	return nil
}

// cluster looks for what is there already.
func (c *checker) cluster(ctx context.Context) error {
	if c.to == nil {
		c.report.add(Finding{Name: "no_cluster", Weight: Note, What: "no cluster was asked: its options, its room and its names are not compared", Do: "name a node's configuration with --config"})
		return nil
	}
	record, err := c.to.ReadRecord(ctx)
	if err != nil {
		return err
	}
	if record == nil {
		record = &Record{}
	}
	theirs := map[string]bool{}
	for _, l := range listings {
		names, err := c.list(ctx, l.query)
		if err != nil {
			return err
		}
		for _, n := range names {
			theirs[string(l.kind)+" "+strings.Join(n, ".")] = true
		}
	}
	var both, others []string
	for _, l := range listings {
		rows, err := list(ctx, c.to.db, l.query)
		if err != nil {
			return err
		}
		for _, r := range rows {
			name := string(l.kind) + " " + r[0] + "." + r[1]
			if _, ours := record.made[place{l.kind, r[0], r[1]}]; ours {
				continue
			}
			if theirs[name] {
				both = append(both, name)
			} else {
				others = append(others, name)
			}
		}
	}
	if len(both) > 0 {
		c.report.add(Finding{Name: "names_taken", Weight: Stops, What: "the cluster has objects of the same names; an import never replaces them", Do: "drop or rename them in the cluster"}.about(both))
	}
	if len(others) > 0 {
		c.report.add(Finding{Name: "not_empty", Weight: Note, What: "the cluster has other data, which stay", Do: "nothing; while the cluster follows the old server, nobody can write to them"}.about(others))
	}
	return nil
}
