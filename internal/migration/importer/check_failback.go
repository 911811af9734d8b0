package importer

import (
	"context"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// failback reports what prevents the source from replicating from the cluster after the cut-over.
// None of these findings blocks the import.
func (c *checker) failback(ctx context.Context) error {
	if c.facts.CopyOnly || c.member {
		return nil
	}
	note := func(name, what, do string) { c.report.add(Finding{Name: name, Severity: Note, What: what, Do: do}) }
	if c.source.Version.Before(8, 0, 4) {
		note("failback_57", "a failback to MySQL 5.7 needs 'phxsql import failback start', because 5.7 cannot log in to the cluster by itself; "+
			"its replication stops at CREATE USER, password changes, REVOKE ALL and syntax of later versions",
			"run that command after 'phxsql import finish', and avoid those statements for as long as you want to be able to fail back")
	}
	if err := c.failbackJSON(ctx); err != nil {
		return err
	}
	if unknown := c.unknownLogFormats(); len(unknown) > 0 {
		note("failback_log_format", "no failback: the source cannot apply the binary log that the cluster writes with "+strings.Join(unknown, " and "),
			"phxsql config unset mysqld."+strings.Join(unknown, " mysqld."))
	}
	if c.source.Version.Before(8, 0, 0) && strings.EqualFold(c.variables["require_secure_transport"], "ON") {
		note("failback_tls", "the cluster requires TLS 1.2, which MySQL 5.7 before 5.7.28 may lack; a failback is then impossible",
			"upgrade the source to 5.7.28 or later, or allow connections without TLS")
	}
	allowed, err := MayFailBack(ctx, c.conn)
	if err != nil {
		return err
	}
	if !allowed {
		note("failback_privileges",
			"no failback with this account: it may not configure replication on the source; hosted services do not grant this privilege",
			"give 'phxsql import failback start' an account with SUPER, RELOAD and EVENT, or use the service's procedure for an external source")
	}
	own, err := c.replica(ctx)
	if own != nil {
		note("failback_replica", "no failback while the source is a replica of another server",
			"run STOP REPLICA and RESET REPLICA ALL there after the cut-over")
	}
	if wire.HasCode(err, denied...) {
		return nil // already reported by the privileges check
	}
	return err
}

// failbackJSON finds tables whose changes might fail to replicate back to a MySQL 5.7 source. These
// tables have a JSON column and no primary key, so MySQL 5.7 finds a row by comparing the bytes of
// the JSON value. The comparison can fail, because the cluster can encode the same document
// differently.
func (c *checker) failbackJSON(ctx context.Context) error {
	if !c.source.Version.Before(8, 0, 0) {
		return nil
	}
	rows, err := c.source.listSelected(ctx, c.conn, `SELECT table_schema, table_name FROM information_schema.columns
		JOIN information_schema.tables USING (table_schema, table_name) WHERE table_type = 'BASE TABLE' AND table_schema NOT IN (`+systemSchemas+`)
		GROUP BY 1, 2 HAVING SUM(data_type = 'json') > 0 AND SUM(column_key = 'PRI') = 0 ORDER BY 1, 2`)
	var tables []string
	for _, r := range rows {
		tables = append(tables, r[0]+"."+r[1])
	}
	c.report.addFor(tables, Finding{
		Name: "failback_json", Severity: Note,
		What: "tables with a JSON column and no primary key: an UPDATE or DELETE in the cluster can stop replication to MySQL 5.7",
		Do:   "add a primary key on the source server",
	})
	return err
}

// unknownLogFormats returns the cluster's options that make its binary log unreadable for the
// source's MySQL version.
func (c *checker) unknownLogFormats() (options []string) {
	if c.source.Version.Before(8, 0, 20) && strings.EqualFold(c.variables["binlog_transaction_compression"], "ON") {
		options = append(options, "binlog_transaction_compression")
	}
	if c.source.Version.Before(8, 0, 3) && c.variables["binlog_row_value_options"] != "" {
		options = append(options, "binlog_row_value_options")
	}
	return options
}

// MayFailBack reports whether the session's account has the privileges to configure replication and
// enable events. It reads SHOW GRANTS, because a missing EVENT privilege would cause no error
// later: the account would just see no scheduled events.
func MayFailBack(ctx context.Context, server table.Queryer) (bool, error) {
	has, err := globalPrivileges(ctx, server)
	return has["ALL PRIVILEGES"] || (has["RELOAD"] && has["EVENT"] && (has["SUPER"] || has["REPLICATION_SLAVE_ADMIN"])), err
}
