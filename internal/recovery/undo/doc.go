// Package undo reverts committed transactions in one new transaction.
//
// An undo has three phases:
//
//  1. The log is read from the first selected transaction to its end, to find earlier undos, the
//     outcome of XA transactions and later DDL. The selected row changes are written to a spool file.
//     The log is then searched for later changes of the same rows, and followed until the undo ends.
//  2. Each table's changes are reverted in batches, from last to first. The table only passes through
//     states that it has had before, so values that were swapped under a unique key do not collide.
//     Each row is locked when it is first examined, and stays locked.
//  3. Foreign keys are checked, and the transaction is committed or rolled back. A partial undo
//     instead repeats phase 2 without the rows that violate them.
//
// Rows are written as row events with the BINLOG statement. This restores the stored bytes, and
// runs no triggers, cascades or ON UPDATE clauses. The original effects of those mechanisms are in
// the log as row changes, and are reverted like any other change. Package table reads the table
// definitions and compares values.
//
// To make a repeated undo harmless, the new transaction records the GTIDs of the reverted
// transactions in a Rows_query event, called the marker. The marker commits with the rows, and
// stays in the log at least as long as those transactions. Any master can therefore tell that they
// are already reverted.
//
// The decisions need no server: history selects the transactions, laterChanges, rowRules and
// rowCensus find the conflicts, cascadeRules judges unlogged cascades, and outcome.verdict ends a pass.
package undo
