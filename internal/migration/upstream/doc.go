// Package upstream has the cluster follow a MySQL server outside of it: the leader reads that
// server's binary log and puts its transactions into the replicated log, from where all members
// execute them.
//
// Whom the cluster follows stands in the log, as a setting; how far it is follows from the log,
// too. Transactions that have GTIDs keep them, and the ones that the log holds are not asked for
// again. Others are numbered in the order of the server's files: see Mark. So whoever leads next
// goes on at exactly the next transaction.
//
// The package does not decide who leads, and opens no gate: package cluster does, by the same
// setting. It does not copy data either: it begins behind a copy.
//
// Invariants:
//
//   - Transactions come into the log in the order of the server's binary log, each once, whole, and
//     under the epoch of the node that has read them.
//   - What no member could execute does not come into the log: see examine.
//   - Memory is bounded whatever the size of a transaction.
package upstream
