// Package systemschema recognizes statements that change the mysql schema, and provides the errors
// that clients get for them.
//
// MySQL lets an account with global privileges write to that schema, and so give itself any other
// privilege. The commit path therefore refuses every logged change; see package inputs. Because such
// a refusal restarts the master, the proxy refuses the statements that it can recognize before the
// server executes them. The same applies to a GRANT of a global privilege that clients cannot have.
//
// The package does no I/O. It ignores case when it compares schema names; if a name is not in
// lowercase, the caller must check lower_case_table_names.
package systemschema
