package importer

import (
	"context"
	"database/sql"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/mysqld"
	"github.com/phxsql/phxsql/internal/mysql/reconnect"
)

// Facts are what is known of the cluster besides what its server says.
type Facts struct {
	// Free is how much room the disk of the member has that has the least; 0: not known.
	Free int64
	// CopyOnly says that nobody will follow the old server.
	CopyOnly bool
}

// checker looks for what matters.
type checker struct {
	old   *Old
	conn  *sql.Conn // of the old server
	to    *Cluster  // nil: there is none yet
	facts Facts
	// variables are the cluster's; nil: not known.
	variables map[string]string
	report    *Report
	// member says that the old server is one of another cluster's. Its node serves the binary log
	// then, and what the server says of its own does not matter.
	member bool
}

// checks are all that is looked at, in this order.
var checks = []struct {
	what string
	look func(*checker, context.Context) error
}{
	{"its size", (*checker).sizes},
	{"the account's privileges", (*checker).privileges},
	{"its binary log", (*checker).binlog},
	{"for how long it keeps that", (*checker).retention},
	{"its tables", (*checker).tables},
	{"foreign keys", (*checker).foreignKeys},
	{"code in it", (*checker).code},
	{"accounts", (*checker).accounts},
	{"options", (*checker).options},
	{"what it does now", (*checker).activity},
	{"the cluster", (*checker).cluster},
}

// Check tells what matters for a move from the old server, and changes nothing there. Without a
// cluster it leaves out what depends on that.
func Check(ctx context.Context, old *Old, to *Cluster, facts Facts) (Report, error) {
	r := Report{Address: old.address, Version: old.variables["version"], Findings: []Finding{}}
	if old.Version.MariaDB || old.Version.Before(5, 7, 0) {
		r.add(tooDifferent(old))
		return r, nil
	}
	conn, err := old.session(ctx)
	if err != nil {
		return r, err
	}
	defer reconnect.Discard(conn)
	c := &checker{old: old, conn: conn, to: to, facts: facts, report: &r}
	if to != nil {
		if c.variables, err = variablesOf(ctx, to.db); err != nil {
			return r, fmt.Errorf("ask the cluster: %w", err)
		}
	}
	// Who may not ask is told below what is missing.
	agents, err := c.list(ctx, "SELECT user FROM mysql.user WHERE user = ?", mysqld.AgentUser)
	if err != nil && !isRefused(err, denied...) {
		return r, fmt.Errorf("ask whose server it is: %w", err)
	}
	c.member = len(agents) > 0
	for _, l := range checks {
		err := l.look(c, ctx)
		if isRefused(err, denied...) {
			r.add(Finding{Name: "not_seen", Weight: Stops, What: "the account may not look at " + l.what + ": " + err.Error(), Do: missing})
			continue
		}
		if err != nil {
			return r, fmt.Errorf("look at %s: %w", l.what, err)
		}
	}
	r.sort()
	return r, nil
}

func tooDifferent(old *Old) Finding {
	f := Finding{Name: "too_old", Weight: Stops, What: "it is MySQL " + old.Version.String() + "; 5.7 is the oldest that can be followed", Do: "load a dump: mysqldump OLD | mysql CLUSTER; or upgrade it to 5.7 first"}
	if old.Version.MariaDB {
		f.Name, f.What = "mariadb", "it is "+old.variables["version"]+", whose binary log MySQL cannot follow"
		f.Do = "load a dump, while nobody writes: mariadb-dump OLD | mysql CLUSTER"
	}
	return f
}

// list asks the old server.
func (c *checker) list(ctx context.Context, query string, args ...any) ([][]string, error) {
	return list(ctx, c.conn, query, args...)
}

// names asks the old server for things that have a name in one or two parts.
func (c *checker) names(ctx context.Context, query string, args ...any) ([]string, error) {
	rows, err := c.list(ctx, query, args...)
	var all []string
	for _, r := range rows {
		all = append(all, strings.Join(r[:min(len(r), 2)], "."))
	}
	return all, err
}

func (c *checker) sizes(ctx context.Context) error {
	rows, err := c.list(ctx, `SELECT COUNT(DISTINCT table_schema), COUNT(*), COALESCE(SUM(table_rows), 0), COALESCE(SUM(data_length + index_length), 0)
		FROM information_schema.tables WHERE table_type = 'BASE TABLE' AND table_schema NOT IN (`+systemSchemas+`)`)
	if err != nil {
		return err
	}
	r := c.report
	r.Schemas, _ = strconv.Atoi(rows[0][0])
	r.Tables, _ = strconv.Atoi(rows[0][1])
	r.Rows, _ = strconv.ParseInt(rows[0][2], 10, 64)
	r.Bytes, _ = strconv.ParseInt(rows[0][3], 10, 64)
	// Each member keeps the log of what came lately beside the data.
	if need := r.Bytes + min(r.Bytes, 8<<30) + 1<<30; c.facts.Free > 0 && need > c.facts.Free {
		r.add(Finding{
			Name: "disk", Weight: Stops, What: fmt.Sprintf("its data take %s; with the log a member needs about %s, and one has only %s", size(r.Bytes), size(need), size(c.facts.Free)),
			Do: "give every member a disk that is large enough, or remove data from the old server",
		})
	}
	return nil
}

// missing are the privileges of the account.
const missing = "GRANT SELECT, RELOAD, PROCESS, SHOW VIEW, TRIGGER, EVENT, LOCK TABLES, REPLICATION SLAVE, REPLICATION CLIENT ON *.* to it; for 'phxsql import finish' also SUPER, or SYSTEM_VARIABLES_ADMIN and CONNECTION_ADMIN"

// privileges looks for those on all schemas. Grants of active roles are among them.
func (c *checker) privileges(ctx context.Context) error {
	grants, err := c.list(ctx, "SHOW GRANTS")
	if err != nil {
		return err
	}
	have := map[string]bool{}
	for _, g := range grants {
		list, _, global := strings.Cut(strings.TrimPrefix(g[0], "GRANT "), " ON *.* TO ")
		for p := range strings.SplitSeq(list, ",") { // no space is behind the commas of dynamic privileges
			p = strings.TrimSpace(p)
			have[p] = have[p] || global
		}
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
		lacks = append(lacks, "RELOAD or LOCK TABLES")
	}
	if len(lacks) > 0 {
		c.report.add(Finding{Name: "privileges", Weight: Stops, What: "the account lacks " + strings.Join(lacks, ", "), Do: missing})
	}
	if !c.facts.CopyOnly && !have["ALL PRIVILEGES"] && !have["SUPER"] && !(have["SYSTEM_VARIABLES_ADMIN"] && have["CONNECTION_ADMIN"]) {
		c.report.add(Finding{
			Name: "read_only", Weight: Note, What: "the account may not make the old server read-only, as 'phxsql import finish' has to",
			Do: "GRANT SUPER (5.7), or SYSTEM_VARIABLES_ADMIN and CONNECTION_ADMIN (8.0), ON *.* to it before that",
		})
	}
	return nil
}

func (c *checker) binlog(ctx context.Context) error {
	if c.facts.CopyOnly {
		return nil
	}
	v, o := c.old.variables, c.old
	if !o.on("log_bin") {
		c.report.add(Finding{
			Name: "no_binlog", Weight: Stops, What: "it writes no binary log, so nobody can follow it",
			Do: "set log_bin and a server_id in its my.cnf and restart it; or stop all writes and use --copy-only",
		})
		return nil
	}
	for _, w := range []struct{ variable, want, do string }{
		{"binlog_format", "ROW", "SET GLOBAL binlog_format = 'ROW'; sessions that are open keep the old one until they connect again"},
		{"binlog_row_image", "FULL", "SET GLOBAL binlog_row_image = 'FULL'; sessions that are open keep the old one until they connect again"},
		{"binlog_row_value_options", "", "SET GLOBAL binlog_row_value_options = ''; sessions that are open keep the old one until they connect again"},
	} {
		if have, known := v[w.variable]; known && !strings.EqualFold(have, w.want) {
			c.report.add(Finding{Name: w.variable, Weight: Stops, What: fmt.Sprintf("%s is %q there, and has to be %q", w.variable, have, w.want), Do: w.do})
		}
	}
	if v["gtid_mode"] != "ON" {
		c.report.add(Finding{
			Name: "no_gtids", Weight: Note, What: "it has no GTIDs (gtid_mode is " + v["gtid_mode"] + "): it is followed by file and position",
			Do: "nothing, unless it fails over to another server meanwhile: then begin anew",
		})
	}
	return c.filters(ctx)
}

// filters are what a server leaves out of its binary log.
func (c *checker) filters(ctx context.Context) error {
	query := "SHOW MASTER STATUS"
	if !c.old.Version.Before(8, 2, 0) {
		query = "SHOW BINARY LOG STATUS"
	}
	row, err := named(ctx, c.conn, query)
	if err != nil {
		return err
	}
	if row["binlog_do_db"]+row["binlog_ignore_db"] != "" {
		c.report.add(Finding{
			Name: "binlog_filter", Weight: Stops, What: "its binary log lacks some schemas (binlog_do_db, binlog_ignore_db)",
			Do: "remove these options from its my.cnf and restart it",
		})
	}
	if c.member {
		return nil
	}
	if status, err := c.replica(ctx); err != nil || status == nil {
		return err
	}
	updates := c.old.on("log_slave_updates") || c.old.on("log_replica_updates")
	f := Finding{Name: "replica", Weight: Note, What: "it is a replica itself", Do: "move from it as from any other; point applications at the cluster once 'phxsql import finish' is done, and end its replication before"}
	if !updates {
		f.Weight, f.What = Stops, "it is a replica, and does not write into its binary log what comes from its source"
		f.Do = "set log_slave_updates (log_replica_updates since 8.0.26) in its my.cnf and restart it, or move from its source"
	}
	c.report.add(f)
	return nil
}

// replica returns what the old server says of its own source, nil if it has none.
func (c *checker) replica(ctx context.Context) (map[string]string, error) {
	if c.old.Version.Before(8, 0, 22) {
		return named(ctx, c.conn, "SHOW SLAVE STATUS")
	}
	return named(ctx, c.conn, "SHOW REPLICA STATUS")
}

// slowest is a pace at which even a busy cluster takes a copy, in bytes per second.
const slowest = 5 << 20

// retention compares for how long the old server keeps its binary log with how long a copy takes.
func (c *checker) retention(context.Context) error {
	if c.facts.CopyOnly || c.member || !c.old.on("log_bin") {
		return nil
	}
	keeps := time.Duration(c.old.number("binlog_expire_logs_seconds")) * time.Second
	change := "SET GLOBAL binlog_expire_logs_seconds = "
	if days := c.old.number("expire_logs_days"); keeps == 0 && days > 0 || c.old.Version.Before(8, 0, 0) {
		keeps, change = time.Duration(days)*24*time.Hour, "SET GLOBAL expire_logs_days = "
	}
	need := time.Duration(c.report.Bytes/slowest)*time.Second + time.Hour
	if keeps == 0 || keeps >= need {
		return nil // 0 is for ever
	}
	value := strconv.Itoa(int(2 * need / time.Second))
	if c.old.Version.Before(8, 0, 0) {
		value = strconv.Itoa(int(2*need/(24*time.Hour)) + 1)
	}
	c.report.add(Finding{
		Name: "binlog_expires", Weight: Stops, What: fmt.Sprintf("it keeps its binary log for %v, and the copy may take %v", keeps, need.Round(time.Minute)),
		Do: change + value + " until the move is over",
	})
	return nil
}
