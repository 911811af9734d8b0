// Package systemschema recognizes statements that change the mysql schema, and provides the errors
// that clients get for them.
//
// MySQL lets an account with global privileges write to that schema, and so give itself any other
// privilege. The master therefore refuses to replicate a client's transaction that changes the
// schema; see package determinism. Rolling such a transaction back takes a restart of mysqld. To avoid
// the restart, the proxy uses this package to refuse the changes that it can recognize from the
// statement text, before the server executes them. The proxy also refuses a GRANT of a global
// privilege that clients cannot have.
//
// The package does no I/O. It ignores case when it compares schema names; if a name is not in
// lowercase, the caller must check lower_case_table_names.
package systemschema
