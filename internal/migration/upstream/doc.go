// Package upstream replicates from an external MySQL server into the cluster. The leader reads the
// source server's binary log and proposes its transactions to the replicated log, from which all
// members apply them.
//
// The source is a replicated setting, and the replication position is derived from the log, so a
// new leader resumes at exactly the next transaction. Transactions keep their GTIDs. Those without
// one are numbered in binary log order; see Mark.
//
// Package decide reads the same setting to keep the cluster read-only. Package importer makes the
// initial copy of the data.
//
// Invariants:
//
//   - Transactions enter the log in binary log order, exactly once and complete, in the epoch of
//     the node that read them.
//   - A transaction that no member could apply does not enter the log; see examine.
//   - Memory use is bounded regardless of transaction size.
package upstream
