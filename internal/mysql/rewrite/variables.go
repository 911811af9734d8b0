package rewrite

import (
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// Settable maps the names of harmless session variables to their SQL types. MySQL lets only
// privileged users set these variables. Clients do not get the required privilege,
// SESSION_VARIABLES_ADMIN, because it also covers harmful variables such as sql_log_bin. Instead,
// clients set each listed variable through a procedure in the mysql schema.
var Settable = map[string]string{
	"internal_tmp_mem_storage_engine": "VARCHAR(64)",
	"max_error_count":                 "BIGINT",
}

// SetProcedure returns the name of the procedure that sets a variable in Settable. Calling the
// procedure with NULL restores the default.
func SetProcedure(variable string) string { return "phxsql_set_" + variable }

// fixedVariables lists the session variables that clients may not change, each with the ways to
// write its default value, such as 1, on and true. A SET that assigns the default is skipped with a
// warning, instead of failing. A nil list means that a SET of any value is skipped, because the
// variable has no effect on InnoDB.
var fixedVariables = map[string][]string{
	"binlog_format":                      {"row"},
	"bulk_insert_buffer_size":            nil,
	"gtid_next":                          {"automatic"},
	"innodb_strict_mode":                 {"1", "on", "true"},
	"low_priority_updates":               nil,
	"sql_generate_invisible_primary_key": {"0", "off", "false"},
	"sql_log_bin":                        {"1", "on", "true"},
	"sql_require_primary_key":            {"0", "off", "false"},
}

// dumpVariables lists the variables that dumps set. Clients lack the privilege to set these
// variables.
var dumpVariables = map[scope][]string{
	scopeSession: {"sql_log_bin", "innodb_strict_mode"},
	scopeGlobal: {
		"gtid_purged", "gtid_slave_pos", "innodb_stats_auto_recalc", "log_bin_trust_function_creators",
		"log_output", "general_log", "slow_query_log",
	},
}

// obsoleteModes are SQL modes that older servers write into dumps. None affects stored data.
var obsoleteModes = []string{"NO_AUTO_CREATE_USER", "NO_FIELD_OPTIONS", "NO_KEY_OPTIONS", "NO_TABLE_OPTIONS", "IGNORE_BAD_TABLE_OPTIONS"}

func (r *rewriter) set(s stmt) {
	items := parseSet(s.Tokens)
	r.session.trackPump(items)
	if len(items) == 1 {
		r.restrictedVariable(s, items[0])
	}
	r.collations(s.Tokens)
	for _, item := range items {
		switch {
		case item.scope != scopeSession || len(item.value) != 1:
		case item.name == "sql_mode":
			r.sqlMode(item.value)
		case strings.HasPrefix(item.name, "collation_"):
			r.collation(item.value[0])
		}
		r.session.trackDump(item, s.versioned)
	}
	r.Mode = r.modes.apply(r.Mode, items)
}

func (r *rewriter) restrictedVariable(s stmt, item setItem) {
	switch {
	case item.scope == scopeSession && Settable[item.name] != "" && !item.value.Is(0, "null"):
		r.call(s, ruleSettable, SetProcedure(item.name), procedureArgument(item.value, r.Mode))
	case item.mayHaveSideEffects():
	case item.scope == scopeSession && keepsDefault(item):
		r.skip(s, ruleFixedVariable)
	case r.session.inDump() && slices.Contains(dumpVariables[item.scope], item.name),
		item.scope == scopeSession && item.name == "sql_log_bin" && item.mentions("mysqldump_temp_log_bin"):
		r.skip(s, ruleDumpVariable)
	}
}

func keepsDefault(item setItem) bool {
	values, fixed := fixedVariables[item.name]
	return fixed && (values == nil || (len(item.value) == 1 && (item.value.Is(0, "default") || slices.Contains(values, item.value[0].Lower()))))
}

// procedureArgument converts the value of a SET assignment to an argument for a procedure call. It
// quotes a bare name, which SET treats as a string.
func procedureArgument(value sqltext.Tokens, mode sqltext.Mode) string {
	switch {
	case len(value) > 1 || !value[0].IsName() || value.Is(0, "true", "false"):
		return value.Join()
	case value.Is(0, "default"):
		return "NULL"
	}
	return mode.Text(value[0].Value())
}

func (r *rewriter) sqlMode(value sqltext.Tokens) {
	modes := strings.Split(value[0].Value(), ",")
	kept := slices.DeleteFunc(modes, func(m string) bool { return slices.Contains(obsoleteModes, strings.ToUpper(strings.TrimSpace(m))) })
	if len(kept) < len(modes) {
		r.replace(value, r.Mode.Text(strings.Join(kept, ",")), ruleSQLMode)
	}
}
