package rewrite

import (
	"cmp"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// systemSchema holds the server's own tables. Clients cannot write to it.
const systemSchema = "mysql"

// systemTables lists the standard tables in the mysql schema, for MariaDB and for MySQL 5.5 and
// later. When a dump is loaded, its statements on these tables are skipped. Statements on any other
// table in that schema are not skipped, because such a table may hold user data. Those statements
// are passed on, and fail with an error.
var systemTables = strings.Fields(`
	column_masking_policy column_stats columns_priv component db default_roles engine_cost event func
	general_log global_grants global_priv host index_stats innodb_index_stats innodb_table_stats
	password_history phxsql_batches plugin proc procs_priv proxies_priv role_edges roles_mapping server_cost servers
	slow_log table_stats tables_priv transaction_registry user`)

// systemTablePrefixes cover families of system tables, including those of managed services.
var systemTablePrefixes = []string{"audit_log_", "aurora_", "firewall_", "gtid_", "help_", "ndb_", "rds_", "replication_", "slave_", "time_zone", "wsrep_"}

// systemObject skips a statement in a dump if the statement recreates part of the mysql schema. It
// reports whether it has skipped the statement.
func (r *rewriter) systemObject(s stmt) (skipped bool) {
	if !definesSystemObject(s.Tokens, r.Schema) && !loadsSystemTable(s.Tokens, r.Schema) {
		return false
	}
	r.skip(s, ruleSystemSchema)
	return true
}

// definesSystemObject reports whether a statement defines the mysql schema, or a single view or
// stored program in it.
func definesSystemObject(s sqltext.Tokens, current string) bool {
	d := ddl.Parse(s)
	if d.Kind == ddl.Database {
		return d.Object().Schema == systemSchema
	}
	single := d.Verb == ddl.Create || (d.Verb == ddl.Drop && len(d.Objects) == 1 && d.Next == len(s))
	return single && !d.Unknown && d.Is(d.Verb, ddl.View, ddl.Procedure, ddl.Function, ddl.Trigger, ddl.Event) &&
		cmp.Or(d.Object().Schema, current) == systemSchema
}

// loadsSystemTable reports whether a statement drops, creates, locks or fills a system table. It
// matches only the exact forms that dumps contain.
func loadsSystemTable(s sqltext.Tokens, current string) bool {
	at := s.SkipIfExists(2)
	if s.Is(0, "insert", "replace") {
		at = s.Skip(s.Skip(s.Skip(1, "delayed"), "ignore"), "into")
	}
	schema, name, next := s.QualifiedName(at)
	if schema != "" || current != systemSchema || !isSystemTable(name) {
		return false
	}
	rest := s.From(next)
	switch {
	case s.Match(0, "create", "table"):
		return rest.Is(0, "(")
	case s.Match(0, "drop", "table"):
		return len(rest) == 0
	case s.Match(0, "alter", "table"):
		return len(rest) == 2 && rest.Is(1, "keys")
	case s.Match(0, "lock", "tables"):
		return len(rest) == 1 && rest.Is(0, "write")
	default:
		return s.Is(0, "insert", "replace") && rest.Is(rest.SkipParentheses(0), "values") && rest.Find(0, "on") < 0
	}
}

func isSystemTable(name string) bool {
	return slices.Contains(systemTables, name) || slices.ContainsFunc(systemTablePrefixes, func(p string) bool { return strings.HasPrefix(name, p) })
}
