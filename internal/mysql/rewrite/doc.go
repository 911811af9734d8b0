// Package rewrite turns statements that MySQL's tools send, but no member of a cluster may
// carry out as they stand, into others that do what their user means: the heads of dumps,
// the grants that phpMyAdmin and installation guides write, the lock of a backup.
//
// It is text in, text out: no I/O, no clock. It is no guard. What a session may do, its
// account's privileges say, and the server checks them of whatever comes out of here: a
// statement that hides from this package gets the server's own answer.
//
// A statement that is not needed at all becomes a SIGNAL of a warning. The server answers
// it itself, so that the order of answers and the state of the session are right.
package rewrite
