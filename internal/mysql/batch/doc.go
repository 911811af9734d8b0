// Package batch merges consecutive transactions into one transaction, called a batch, before they
// are sent to a replica. This saves most of the applier's CPU time.
//
// A batch carries the GTID of its last transaction, called its label. The batch also writes all its
// GTIDs to a row of Table, so that these GTIDs commit atomically with the batch's changes. Window
// divides transactions into batches and builds the batches. When a batch commits, the server adds
// only the label to gtid_executed. Ledger tracks each batch until its other GTIDs have been added
// too.
//
// A single transaction with several statements can be a batch as well, because merging its
// statements saves much of the same work. It needs no row in Table. Ledger still tracks it, so that
// it is sent again unchanged if the applier stops with an error.
package batch
