// Package applier controls how a MySQL server applies the replicated log: its replication channel, its
// batches and session variables, the indexes that it must not use, and the readers that block it.
//
// It also has the operations that must suspend the applier or run beside it: repairs, ALTER TABLE
// statements that run before their commit, the rebuilding of FULLTEXT indexes, and the reconciliation of
// prepared XA transactions. None of them is written to the binary log. The caller decides when to run each
// operation; this package has no access to the replicated log.
package applier
