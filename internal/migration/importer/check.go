package importer

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/migration/hosting"
	"github.com/phxsql/phxsql/internal/mysql/reconnect"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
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
	// Configured holds the names of the mysqld options that an operator has set in the cluster.
	Configured map[string]bool
	// RequiresTLS is true if the cluster refuses clients without TLS. PortRequiresTLS, if set, asks
	// a source that is a cluster whether it does.
	RequiresTLS     bool
	PortRequiresTLS func(context.Context) (bool, error)
	// Findings are the results of checks that the cluster has run itself.
	Findings []Finding
}

// checker gathers the facts of one check from the servers, and passes them to its assessment.
type checker struct {
	assessment
	conn   *sql.Conn // connection to the source server
	target *Cluster  // nil if there is no cluster yet
}

// check examines one aspect of the source server.
type check struct {
	what string
	run  func(*checker, context.Context) error
}

// withoutQueries adapts a check that needs only the facts that the assessment already has.
func withoutQueries(assess func(*assessment)) func(*checker, context.Context) error {
	return func(c *checker, _ context.Context) error {
		assess(&c.assessment)
		return nil
	}
}

// checks lists the checks of a MySQL server in the order in which they run; see also mariaDBChecks.
var checks = []check{
	{"table sizes", (*checker).sizes},
	{"the account's privileges", (*checker).privileges},
	{"the binary log", (*checker).binlog},
	{"binary log retention", (*checker).logRetention},
	{"definitions", (*checker).definitions},
	{"tables", (*checker).tables},
	{"compressed columns", (*checker).compressedColumns},
	{"JSON columns", (*checker).jsonColumns},
	{"ascii columns", (*checker).asciiColumns},
	{"spatial reference systems", (*checker).referenceSystems},
	{"foreign keys", (*checker).foreignKeys},
	{"cascades", (*checker).cascades},
	{"triggers", (*checker).cascadeTriggers},
	{"the filter", (*checker).selection},
	{"stored programs", (*checker).storedPrograms},
	{"stopwords", (*checker).stopwords},
	{"what is not copied", (*checker).omissions},
	{"accounts", (*checker).accounts},
	{"writers that read_only does not stop", (*checker).fencing},
	{"account locks", (*checker).accountLocks},
	{"sessions without a binary log", (*checker).unloggedSessions},
	{"the MySQL series", (*checker).engine},
	{"options", (*checker).requiredTLS},
	{"options", withoutQueries((*assessment).options)},
	{"new sessions", (*checker).sessions},
	{"time zones", (*checker).timeZones},
	{"letter case", withoutQueries((*assessment).letterCase)},
	{"long transactions", (*checker).longTransactions},
	{"XA transactions", (*checker).preparedTransactions},
	{"the cluster", (*checker).cluster},
	{"the cluster", (*checker).residents},
	{"failback", (*checker).failback},
	{"definitions", (*checker).tryDefinitions},
}

// Check reports the properties of the source server that affect a migration. It leaves the
// source unchanged. If the cluster argument is nil, the checks that need a cluster are omitted.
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
	c := &checker{assessment: assessment{source: source, facts: facts, report: &r}, conn: conn, target: to}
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
	if c.service, err = hosting.Detect(ctx, conn); err != nil {
		return r, err
	}
	r.Service = c.service
	for _, l := range list {
		err := l.run(c, ctx)
		if wire.HasCode(err, denied...) {
			r.add(Finding{
				Name: "not_seen", Severity: Blocker,
				What: "the account lacks a privilege to check " + l.what + ": " + err.Error(), Do: c.privilegesHint(),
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
	c.diskSpace()
	return nil
}

// grantPrivilegesHint is the remedy for missing privileges.
const grantPrivilegesHint = "GRANT SELECT, RELOAD, PROCESS, SHOW VIEW, TRIGGER, EVENT, LOCK TABLES, REPLICATION SLAVE, REPLICATION CLIENT " +
	"ON *.* to it" + cutoverPrivileges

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
	c.missingPrivileges(have)
	return nil
}

func (c *checker) binlog(ctx context.Context) error {
	if c.facts.CopyOnly {
		return nil
	}
	c.binlogOptions()
	if !c.source.on("log_bin") {
		return nil
	}
	row, err := c.source.binlogStatus(ctx, c.conn)
	if err != nil {
		return err
	}
	c.binlogFilters(row)
	if c.member {
		return nil
	}
	if status, err := c.replica(ctx); err != nil || status == nil {
		return err
	}
	c.replicaSource()
	return nil
}

// logRetention checks for how long the source server keeps its binary log.
func (c *checker) logRetention(ctx context.Context) error {
	if c.facts.CopyOnly || (c.service != hosting.RDS && c.service != hosting.Aurora) {
		c.retention()
		return nil
	}
	var hours int64
	const query = "SELECT COALESCE(MAX(value + 0), 0) DIV 1 FROM mysql.rds_configuration WHERE name = 'binlog retention hours'"
	err := c.conn.QueryRowContext(ctx, query).Scan(&hours)
	if err == nil {
		c.amazonRetention(time.Duration(hours) * time.Hour)
	}
	return err
}

// replica returns the replica status of the source server, or nil if it is not a replica.
func (c *checker) replica(ctx context.Context) (map[string]string, error) {
	if c.source.Version.Before(8, 0, 22) {
		return table.FirstRecord(ctx, c.conn, "SHOW SLAVE STATUS")
	}
	return table.FirstRecord(ctx, c.conn, "SHOW REPLICA STATUS")
}
