// Package undo takes back chosen transactions by a new one.
//
// It goes through their changes from the last to the first. Each row must still be what the change
// has made of it; one that is not has changed since, and stays as it is unless it is to be
// overwritten.
//
// Rows are written as a replica writes them, by row events (the statement BINLOG): every type of
// column comes back to the bit, and triggers do not fire. What triggers and cascades of foreign
// keys did in the chosen transactions stands in the log as changes of its own, and is taken back
// like all others. Foreign keys are not checked row by row, as the order of rows would matter, but
// once at the end: a transaction that would leave a row without the one it refers to is refused.
package undo
