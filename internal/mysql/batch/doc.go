// Package batch merges consecutive transactions into one for a replica, which saves most of the
// applier's CPU time.
//
// A batch carries the GTID of its last transaction, called its label. The batch also writes all its
// GTIDs to a row of Table, so the data always records which transactions it contains. Window
// divides transactions into batches and builds them. Ledger tracks the batches whose other GTIDs
// have not yet been added to the server's gtid_executed.
package batch
