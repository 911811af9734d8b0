// Package ddl reads what a data definition or table maintenance statement does: its verb, the objects
// that it names, its renames and the clauses of a table definition.
//
// The parser does not validate, and accepts any tokens, including those of a truncated statement. It
// follows "Data Definition Statements" in the MySQL manual. If it cannot identify the objects of a
// statement, it marks the statement as unknown, and the caller must assume that any object can be affected.
package ddl
