package rewrite

import "strings"

// Settable are variables of a session that harm nobody, though the privilege for them
// would also allow those that do, with the types of their values. A procedure of the schema
// mysql sets each.
var Settable = map[string]string{
	"internal_tmp_mem_storage_engine": "VARCHAR(64)",
	"max_error_count":                 "BIGINT",
}

// SetProcedure is the name of the procedure for a settable variable. NULL stands for the default.
func SetProcedure(variable string) string { return "phxsql_set_" + variable }

// settable turns the only assignment of a SET into a call, if its variable is settable.
func settable(one statement, a assignment) ([]edit, bool) {
	if Settable[a.name] == "" || a.global {
		return nil, false
	}
	value := one.text[a.value[0].from:a.value[len(a.value)-1].to]
	if only := a.value[0]; len(a.value) == 1 && only.kind == word {
		switch {
		case only.is("default"):
			value = "NULL"
		case strings.Trim(only.text, "0123456789") != "":
			value = "'" + only.text + "'"
		}
	}
	return one.whole("CALL " + systemSchema + "." + SetProcedure(a.name) + "(" + value + ")"), true
}
