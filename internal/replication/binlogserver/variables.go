package binlogserver

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// clusterVariables are the system variables for which clients get the cluster's value instead of
// mysqld's value. mysqld's values would mislead: they describe its local binary log, and its
// max_connections includes the connections that the node reserves.
var clusterVariables = append([]string{"gtid_purged", "log_replica_updates", "log_slave_updates", "max_connections"}, readerVariables...)

// readerVariables are the clusterVariables that are replaced only for accounts with the privilege
// to read the binary log. These accounts need the same values on every member, to resume reading on
// any of them. Other accounts get mysqld's own values, which let them tell the members apart.
var readerVariables = []string{"binlog_expire_logs_seconds", "log_bin_basename", "log_bin_index", "server_id", "server_uuid"}

// previousStatementResults are the expressions that describe the session's previous statement.
// Before the node forwards a client's query, it may run its own statements in the session, such as
// SHOW GRANTS. ROW_COUNT() would then describe the node's statement instead of the client's. The
// node therefore evaluates these expressions first, and puts their values into the client's query.
var previousStatementResults = []string{"row_count()", "found_rows()", "@@warning_count", "@@error_count"}

// values holds values as text, by their name in clusterVariables or previousStatementResults.
type values map[string]string

// valuesFor returns the cluster's values of the named variables; see clusterVariables. If the last
// argument is true, it also returns the values that describe the session's previous statement, such
// as ROW_COUNT().
func (s *Server) valuesFor(run query, names []string, earlier bool) (values, error) {
	v := values{}
	if earlier {
		rows, err := run("SELECT CAST(" + strings.Join(previousStatementResults, " AS BINARY), CAST(") + " AS BINARY) LIMIT 1")
		if err != nil {
			return nil, err
		}
		if len(rows) != 1 || len(rows[0]) != len(previousStatementResults) {
			return nil, errors.New("query the results of the previous statement: unexpected result")
		}
		for i, name := range previousStatementResults {
			v[name] = string(rows[0][i])
		}
	}
	if slices.Contains(names, "gtid_purged") {
		v["gtid_purged"] = s.o.History.Binlog().Purged.String()
	}
	if slices.Contains(names, "max_connections") && s.o.MaxConnections != nil {
		v["max_connections"] = fmt.Sprint(s.o.MaxConnections())
	}
	if slices.ContainsFunc(names, isForReaders) {
		err := run.mayRead()
		switch refused, ok := errors.AsType[*wire.Error](err); {
		case err == nil:
			v["server_id"], v["server_uuid"] = fmt.Sprint(s.o.ServerID), s.o.ServerUUID().String()
			v["log_bin_basename"], v["log_bin_index"] = "binlog", "binlog.index"
			if s.o.Retention != nil {
				v["binlog_expire_logs_seconds"] = fmt.Sprint(max(1, int64(s.o.Retention().Seconds()))) // 0 would mean forever
			}
		case !ok || refused.Code != wire.CodePrivilegeNeeded:
			return nil, err
		}
	}
	return v, nil
}

// literal returns a value as a string literal, or "" if there is no value.
func (v values) literal(name string) string {
	if text, ok := v[name]; ok {
		return "_utf8mb4" + sqltext.Text(text)
	}
	return ""
}

// variables lets mysqld execute a query that reads variables such as gtid_purged (see
// clusterVariables), with the cluster's values in place of mysqld's own.
func (s *Server) variables(x Session, script *sqltext.Script) error {
	q := parseVariableQuery(script)
	if q.refusal != nil {
		return q.refusal
	}
	v, err := s.valuesFor(queryOf(x), q.names, len(q.earlier) > 0 && slices.ContainsFunc(q.names, isForReaders))
	if err == nil {
		x.Forward(q.with(func(name, _ string) string { return v.literal(name) }))
	}
	return err
}

// Substitute rewrites a statement that a client prepares, so that the statement reads the cluster's
// values of variables such as gtid_purged (see clusterVariables) instead of mysqld's values. The
// returned text takes the values from user variables, which Bind sets before each execution. The
// result is "" if the statement reads none of these variables. The error is a *wire.Error for a
// statement that cannot be prepared, because only this package can answer it.
func (s *Server) Substitute(script *sqltext.Script) (string, error) {
	if s.taken(script, wire.ComStmtPrepare).kind != statementOther {
		return "", errPrepared
	}
	q := parseVariableQuery(script)
	if q.refusal != nil {
		return "", q.refusal
	}
	if len(q.names) == 0 {
		return "", nil
	}
	return q.with(func(name, own string) string {
		if strings.HasPrefix(name, "@@") { // keep @@warning_count and @@error_count: in a prepared statement, they ignore the previous statement
			return ""
		}
		return "IFNULL(CONVERT(" + userVariable(name) + " USING ascii), CONVERT(" + own + " USING ascii))" // ASCII is comparable in any collation
	}), nil
}

// Bind stores the cluster's current values in the user variables that a prepared statement reads
// after Substitute has rewritten it. Call it before each execution of that statement.
func (s *Server) Bind(variables []string, run func(sql string) (rows [][][]byte, err error)) error {
	isRead := func(name string) bool { return slices.Contains(variables, userVariable(name)) }
	names := slices.DeleteFunc(slices.Concat(clusterVariables, previousStatementResults), func(name string) bool { return !isRead(name) })
	v, err := s.valuesFor(run, names, slices.ContainsFunc(previousStatementResults, isRead))
	if err != nil {
		return err
	}
	var assignments []string
	for _, name := range names {
		assignments = append(assignments, userVariable(name)+" = "+cmp.Or(v.literal(name), "NULL"))
	}
	if len(assignments) > 0 {
		_, err = run("SET " + strings.Join(assignments, ", "))
	}
	return err
}

func userVariable(name string) string { return "@phxsql_" + strings.Trim(name, "@()") }

// source supplies the replacement for a variable or function in a client's query, such as
// gtid_purged or ROW_COUNT(). The replacement is an SQL expression of string type, or "" to keep
// mysqld's value. The parameter own is an SQL expression that yields mysqld's value.
type source func(name, own string) string

// typed returns the SQL expression that replaces a reference to the named variable or function in a
// client's query. The expression casts a numeric value from a string to its proper type. The result
// is "" if the reference must stay unchanged.
func (from source) typed(name string) string {
	if isAlwaysOn(name) {
		return "(1)"
	}
	own := name
	if slices.Contains(clusterVariables, name) {
		own = "@@GLOBAL." + name
	}
	switch text := from(name, own); {
	case text == "":
		return ""
	case name == "gtid_purged", name == "server_uuid", strings.HasPrefix(name, "log_bin_"):
		return "(" + text + ")"
	case strings.HasSuffix(name, "()"):
		return "CAST(" + text + " AS SIGNED)"
	default:
		return "CAST(" + text + " AS UNSIGNED)"
	}
}

// shown returns the SQL expression for the value that SHOW VARIABLES displays for the named
// variable, or "" if mysqld's own value applies.
func (from source) shown(name string) string {
	if isAlwaysOn(name) {
		return "_utf8mb4'ON'"
	}
	return from(name, "VARIABLE_VALUE")
}

func isForReaders(name string) bool { return slices.Contains(readerVariables, name) }

func isAlwaysOn(name string) bool { return strings.HasSuffix(name, "_updates") }
