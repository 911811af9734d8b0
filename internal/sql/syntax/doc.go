// Package syntax reads the outline of an SQL statement: its kind, its tables with their aliases and
// roles, its calls and assignments, the ranges of its clauses, and the blocks of a stored program.
// Expressions remain ranges of tokens.
//
// Time and memory are linear in the number of tokens, for any input. The package does not validate
// a statement, so the server can still reject a text that has a complete outline. A text that the
// package cannot read to its end is marked as Unknown. Its outline is then incomplete, and a caller
// must never conclude from it that the statement lacks something.
//
// Names are in the statement's character set, and are not resolved: a table can be a view or a
// temporary table, and an empty schema stands for the default one. See docs/internals/sql.md.
package syntax
