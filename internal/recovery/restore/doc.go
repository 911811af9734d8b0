// Package restore performs point-in-time recovery. It creates a single-node cluster from a full
// backup and applies the archived log to it. The restored mysqld receives that log through ordinary
// replication, from the same code that serves followers (relay/source and journal). The package
// also restores single tables and databases into a running cluster.
//
// Invariants:
//
//   - The new cluster contains exactly the transactions that were committed before the target
//     point. If the archive cannot provide them, no cluster is created.
//   - A table that is restored into a running cluster gets its name only when it is complete, and
//     never replaces another table.
//   - A directory with a node's data is never modified. A directory that holds an interrupted
//     restore is emptied, and the restore starts over.
package restore
