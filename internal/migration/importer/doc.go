// Package importer copies everything that a running MySQL server has into a cluster, while the
// server goes on serving: rows, accounts, routines, views, triggers and events. What is written
// there meanwhile is not its job: the copy is that of one moment, and whoever reads the server's
// binary log from the Position of that moment on misses nothing.
//
// It speaks SQL with both sides, and knows nothing of nodes. The old server is read only: the one
// lock that it takes is held while a few snapshots begin.
//
// A copy is made in rounds. In each one, all tables are read in one consistent snapshot; pieces of
// tables that the cluster already has are compared by checksum, and only those that differ are
// written. So a copy that was interrupted anywhere, by a crash or by an ALTER TABLE, goes on in the
// next round, and in the end everything is of one moment all the same.
//
// Invariants:
//
//   - Nothing in the cluster is changed or removed that no import has made: what one makes stands in
//     a Record there before it is made.
//   - A row that the cluster cannot store as it was is an error, never another row.
package importer
