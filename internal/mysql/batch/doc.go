// Package batch presents consecutive transactions to a replica as one, which saves most of the applier's
// CPU time.
//
// A batch carries the GTID of its last transaction, its label. The same transaction stores all its GTIDs in
// a row of Table, so the data always says which transactions it contains. Window divides transactions into
// batches and builds them. Ledger tracks the batches whose other GTIDs the server has not been told.
package batch
