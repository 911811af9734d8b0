// Package replicator replicates from an external MySQL server into the cluster. The leader reads the
// source server's binary log and proposes its transactions to the replicated log, from which all
// members apply them.
//
// The source's address is stored in the cluster's replicated settings, and the replication position
// is derived from the replicated log. A new leader therefore resumes at exactly the next
// transaction. Transactions keep their GTIDs. If the source has no GTIDs, the cluster assigns them
// in binary log order; see Mark.
//
// While a source is configured, package decide keeps the cluster read-only. Package importer makes
// the initial copy of the data.
//
// Invariants:
//
//   - Each transaction of the source takes effect exactly once, complete and in binary log order,
//     unless the operator skips or replaces it.
//   - A transaction that members cannot apply pauses the import, but never stops a member's
//     replication for good. If the problem is detected in advance, the transaction stays out of the
//     log. Otherwise it is voided: a later log entry makes all members apply it as an empty
//     transaction.
//   - The import ends only when the leader's server has applied the whole log.
//   - If a cut-over makes the source read-only but does not complete, the source is made writable
//     again.
//   - No master serves the copy of an aborted import before that copy refuses writes.
//   - Memory use is bounded regardless of transaction size.
package replicator
