// Package importer checks a running MySQL server, copies a consistent snapshot of it into a cluster,
// and compares the rows of both. The copy covers rows, accounts, routines, views, triggers and events.
// Package replicator replicates later changes, starting at the Position of the snapshot.
//
// The package reaches the source and the cluster only through SQL connections, so it need not run
// on a member of the cluster.
//
// A copy proceeds in rounds, each with one snapshot. If a crash or an ALTER TABLE interrupts a
// round, the next round resumes the copy. Chunks of rows that the cluster already has are compared
// by checksum, and are written again only if they differ.
//
// Invariants:
//
//   - No writer on the source server waits for more than a second; see the types pause and Reader.
//   - Nothing in the cluster is changed or dropped unless an import has created it. Each object is
//     entered in a Record before it is created.
//   - The clients of data that already lives in the cluster are not affected; see Residents.
//   - A row or definition that cannot be reproduced exactly is an error.
package importer
