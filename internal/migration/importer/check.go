package importer

import (
	"context"
	"database/sql"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/reconnect"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/display"
)

// Facts holds what the function Check cannot find out with SQL queries: the options of the import,
// and information from the cluster's admin API.
type Facts struct {
	// Free is the smallest free disk space of any member, in bytes; 0 if unknown.
	Free int64
	// Members holds the host of each member's read-write address.
	Members []string
	// CopyOnly means that no replication follows the copy.
	CopyOnly bool
	// Try enables a trial run, which creates the source's definitions in scratch schemas of the
	// cluster.
	Try bool
	// Findings are the results of checks that the cluster has run itself.
	Findings []Finding
}

// checker is the state of one check.
type checker struct {
	source *Source
	conn   *sql.Conn // connection to the source server
	target *Cluster  // nil if there is no cluster yet
	facts  Facts
	// variables are the cluster's global variables, or nil if they are unknown.
	variables map[string]string
	report    *Report
	objects   []Object // the objects that the filter selects
	// member is true if the source server is a member of a PhxSQL cluster. In that case, the binary
	// log is served by the member's agent, not by mysqld.
	member bool
}

// check examines one aspect of the source server.
type check struct {
	what string
	run  func(*checker, context.Context) error
}

// checks lists the checks of a MySQL server in the order in which they run; see also mariaDBChecks.
var checks = []check{
	{"table sizes", (*checker).sizes},
	{"the account's privileges", (*checker).privileges},
	{"the binary log", (*checker).binlog},
	{"binary log retention", (*checker).retention},
	{"definitions", (*checker).definitions},
	{"tables", (*checker).tables},
	{"JSON columns", (*checker).jsonColumns},
	{"ascii columns", (*checker).asciiColumns},
	{"spatial reference systems", (*checker).referenceSystems},
	{"foreign keys", (*checker).foreignKeys},
	{"cascades", (*checker).cascades},
	{"triggers", (*checker).cascadeTriggers},
	{"the filter", (*checker).selection},
	{"stored programs", (*checker).storedPrograms},
	{"what is not copied", (*checker).omissions},
	{"accounts", (*checker).accounts},
	{"the MySQL series", (*checker).engine},
	{"options", (*checker).options},
	{"new sessions", (*checker).sessions},
	{"time zones", (*checker).timeZones},
	{"letter case", (*checker).letterCase},
	{"long transactions", (*checker).longTransactions},
	{"XA transactions", (*checker).preparedTransactions},
	{"the cluster", (*checker).cluster},
	{"the cluster", (*checker).residents},
	{"failback", (*checker).failback},
	{"definitions", (*checker).tryDefinitions},
}

// Check reports the properties of the source server that affect a migration. It changes nothing on
// the source. If the cluster argument is nil, the checks that need a cluster are omitted.
func Check(ctx context.Context, source *Source, to *Cluster, facts Facts) (Report, error) {
	r := Report{Address: source.address, Version: source.variables["version"], Findings: []Finding{}}
	list := checks
	if source.Version.MariaDB {
		if f := source.unsupportedMariaDB(facts.CopyOnly); f != nil {
			r.add(*f)
		}
		if source.Supports(true) != nil {
			return r, nil
		}
		list = mariaDBChecks
		facts.CopyOnly = true
		facts.Findings = nil
	} else if source.Version.Before(5, 7, 0) {
		r.add(unsupportedVersion(source))
		return r, nil
	}
	conn, err := source.session(ctx)
	if err != nil {
		return r, err
	}
	defer reconnect.Discard(conn)
	c := &checker{source: source, conn: conn, target: to, facts: facts, report: &r}
	if to != nil {
		if c.variables, err = variablesOf(ctx, to.db); err != nil {
			return r, fmt.Errorf("query the cluster: %w", err)
		}
	}
	// Ignore a missing privilege here, because a later check reports it.
	agents, err := c.list(ctx, "SELECT user FROM mysql.user WHERE user = ?", sqladmin.AgentUser)
	if err != nil && !wire.HasCode(err, denied...) {
		return r, fmt.Errorf("read the accounts of the source server: %w", err)
	}
	c.member = len(agents) > 0
	for _, l := range list {
		err := l.run(c, ctx)
		if wire.HasCode(err, denied...) {
			r.add(Finding{
				Name: "not_seen", Severity: Blocker,
				What: "the account lacks a privilege to check " + l.what + ": " + err.Error(), Do: grantPrivilegesHint,
			})
			continue
		}
		if err != nil {
			return r, fmt.Errorf("check %s: %w", l.what, err)
		}
	}
	r.add(facts.Findings...)
	r.sort()
	return r, nil
}

func unsupportedVersion(source *Source) Finding {
	return Finding{Name: "too_old", Severity: Blocker, What: "the source server is MySQL " + source.Version.String() + "; replication needs 5.7 or later",
		Do: "load a dump: mysqldump SOURCE | mysql CLUSTER; or upgrade it to 5.7 first"}
}

// list queries the source server.
func (c *checker) list(ctx context.Context, query string, args ...any) ([][]string, error) {
	return table.Strings(ctx, c.conn, query, args...)
}

// names runs a query on the source server, and returns each row as a simple or schema-qualified
// name.
func (c *checker) names(ctx context.Context, query string, args ...any) ([]string, error) {
	rows, err := c.list(ctx, query, args...)
	var all []string
	for _, r := range rows {
		all = append(all, strings.Join(r[:min(len(r), 2)], "."))
	}
	return all, err
}

func (c *checker) sizes(ctx context.Context) error {
	tables, err := c.source.sizes(ctx, c.conn)
	if err != nil {
		return err
	}
	r, schemas := c.report, map[string]bool{}
	for _, t := range tables {
		schemas[t.Table.Schema] = true
		r.Rows, r.Bytes = r.Rows+t.Rows, r.Bytes+t.DataBytes+t.IndexBytes
	}
	r.Schemas, r.Tables = len(schemas), len(tables)
	// Each member needs space for the recent part of the replicated log, in addition to the data.
	if need := r.Bytes + min(r.Bytes, 8<<30) + 1<<30; c.facts.Free > 0 && need > c.facts.Free {
		r.add(Finding{
			Name: "disk", Severity: Blocker, What: fmt.Sprintf("the data occupies %s; with the log, a member needs about %s, but one has only %s free",
				display.Size(r.Bytes), display.Size(need), display.Size(c.facts.Free)),
			Do: "enlarge the disks of the members, or --exclude tables",
		})
	}
	return nil
}

// grantPrivilegesHint is the remedy for missing privileges.
const grantPrivilegesHint = "GRANT SELECT, RELOAD, PROCESS, SHOW VIEW, TRIGGER, EVENT, LOCK TABLES, REPLICATION SLAVE, REPLICATION CLIENT " +
	"ON *.* to it; for 'phxsql import finish' also SUPER, or SYSTEM_VARIABLES_ADMIN and CONNECTION_ADMIN"

// globalPrivileges returns the global privileges of a session, including those of active roles.
func globalPrivileges(ctx context.Context, server table.Queryer) (map[string]bool, error) {
	grants, err := table.Strings(ctx, server, "SHOW GRANTS")
	have := map[string]bool{}
	for _, g := range grants {
		names, _, global := strings.Cut(strings.TrimPrefix(g[0], "GRANT "), " ON *.* TO ")
		for p := range strings.SplitSeq(names, ",") { // split at the comma alone, because SHOW GRANTS prints no space between dynamic privileges
			p = strings.TrimSpace(p)
			have[p] = have[p] || global
		}
	}
	return have, err
}

// privileges checks the account's global privileges.
func (c *checker) privileges(ctx context.Context) error {
	have, err := globalPrivileges(ctx, c.conn)
	if err != nil {
		return err
	}
	want := []string{"SELECT", "PROCESS", "SHOW VIEW", "TRIGGER", "EVENT"}
	if !c.facts.CopyOnly {
		want = append(want, "REPLICATION SLAVE", "REPLICATION CLIENT")
	}
	var lacks []string
	for _, p := range want {
		if !have[p] && !have["ALL PRIVILEGES"] {
			lacks = append(lacks, p)
		}
	}
	if !have["RELOAD"] && !have["LOCK TABLES"] && !have["ALL PRIVILEGES"] {
		lacks = append(lacks, "LOCK TABLES")
	}
	if len(lacks) > 0 {
		c.report.add(Finding{Name: "privileges", Severity: Blocker, What: "the account lacks " + strings.Join(lacks, ", "), Do: grantPrivilegesHint})
	}
	if pauses := have["ALL PRIVILEGES"] || (have["LOCK TABLES"] && (have["RELOAD"] || have["FLUSH_TABLES"])); !pauses {
		c.report.add(Finding{
			Name: "snapshot_wait", Severity: Note, What: "without RELOAD and LOCK TABLES, a snapshot can start only during a gap in the writes",
			Do: "no action is needed; if the import keeps retrying, grant both ON *.*, or stop writes for a second",
		})
	}
	if !c.facts.CopyOnly && !have["ALL PRIVILEGES"] && !have["SUPER"] && !(have["SYSTEM_VARIABLES_ADMIN"] && have["CONNECTION_ADMIN"]) {
		c.report.add(Finding{
			Name: "read_only", Severity: Note, What: "the account cannot make the source server read-only for 'phxsql import finish'",
			Do: "GRANT SUPER (5.7), or SYSTEM_VARIABLES_ADMIN and CONNECTION_ADMIN (8.0), ON *.* to it; " +
				"on a hosted service, set the read_only parameter before the cut-over",
		})
	}
	return nil
}

func (c *checker) binlog(ctx context.Context) error {
	if c.facts.CopyOnly {
		return nil
	}
	v, o := c.source.variables, c.source
	if !o.on("log_bin") {
		c.report.add(Finding{
			Name: "no_binlog", Severity: Blocker, What: "the source server has no binary log to replicate from",
			Do: "set log_bin and a server_id in its my.cnf and restart it; or use --copy-only",
		})
		return nil
	}
	for _, w := range []struct{ variable, want, do string }{
		{"binlog_format", "ROW", "SET GLOBAL binlog_format = 'ROW'; open sessions keep the previous value until they reconnect"},
		{"binlog_row_image", "FULL", "SET GLOBAL binlog_row_image = 'FULL'; open sessions keep the previous value until they reconnect"},
		{"binlog_row_value_options", "", "SET GLOBAL binlog_row_value_options = ''; open sessions keep the previous value until they reconnect"},
	} {
		if have, known := v[w.variable]; known && !strings.EqualFold(have, w.want) {
			c.report.add(Finding{
				Name: w.variable, Severity: Blocker,
				What: fmt.Sprintf("%s is %q on the source server and must be %q", w.variable, have, w.want), Do: w.do,
			})
		}
	}
	if v["gtid_mode"] != "ON" {
		c.report.add(Finding{
			Name: "no_gtids", Severity: Note, What: "gtid_mode is " + v["gtid_mode"] + ", so replication uses file and position",
			Do: "no action is needed; if the source server fails over, abort and repeat the import",
		})
	}
	return c.filters(ctx)
}

// filters adds a finding if the source server has binary log filters, which keep some changes out
// of the binary log.
func (c *checker) filters(ctx context.Context) error {
	row, err := c.source.binlogStatus(ctx, c.conn)
	if err != nil {
		return err
	}
	if row["binlog_do_db"]+row["binlog_ignore_db"] != "" {
		c.report.add(Finding{
			Name: "binlog_filter", Severity: Blocker, What: "the binary log omits some schemas (binlog_do_db, binlog_ignore_db)",
			Do: "remove these options from its my.cnf and restart it",
		})
	}
	if c.member {
		return nil
	}
	if status, err := c.replica(ctx); err != nil || status == nil {
		return err
	}
	updates := c.source.on("log_slave_updates") || c.source.on("log_replica_updates")
	f := Finding{Name: "replica", Severity: Note, What: "the source server is a replica",
		Do: "stop its replication before 'phxsql import finish', and point applications at the cluster afterward"}
	if !updates {
		f.Severity, f.What = Blocker, "the source server is a replica that does not log replicated changes"
		f.Do = "set log_slave_updates (log_replica_updates since 8.0.26) in its my.cnf and restart it, or import from its source"
	}
	c.report.add(f)
	return nil
}

// replica returns the replica status of the source server, or nil if it is not a replica.
func (c *checker) replica(ctx context.Context) (map[string]string, error) {
	if c.source.Version.Before(8, 0, 22) {
		return table.FirstRecord(ctx, c.conn, "SHOW SLAVE STATUS")
	}
	return table.FirstRecord(ctx, c.conn, "SHOW REPLICA STATUS")
}

// minCopyRate is a conservative estimate of the copy rate, in bytes per second. Even a busy cluster
// copies at least this fast.
const minCopyRate = 5 << 20

// retention compares the binary log retention with the estimated duration of the copy.
func (c *checker) retention(context.Context) error {
	if c.facts.CopyOnly || c.member || !c.source.on("log_bin") {
		return nil
	}
	retention := time.Duration(c.source.number("binlog_expire_logs_seconds")) * time.Second
	change := "SET GLOBAL binlog_expire_logs_seconds = "
	if days := c.source.number("expire_logs_days"); (retention == 0 && days > 0) || c.source.Version.Before(8, 0, 0) {
		retention, change = time.Duration(days)*24*time.Hour, "SET GLOBAL expire_logs_days = "
	}
	need := time.Duration(c.report.Bytes/minCopyRate)*time.Second + time.Hour
	if retention == 0 || retention >= need {
		return nil // 0 means no expiry
	}
	value := strconv.Itoa(int(2 * need / time.Second))
	if c.source.Version.Before(8, 0, 0) {
		value = strconv.Itoa(int(2*need/(24*time.Hour)) + 1)
	}
	c.report.add(Finding{
		Name: "binlog_expires", Severity: Blocker,
		What: fmt.Sprintf("the source server keeps its binary log for %v, and the copy may take %v", retention, need.Round(time.Minute)),
		Do:   change + value + " until the cut-over",
	})
	return nil
}
