// Package alter runs a long ALTER TABLE on the followers at the same time as on the master, so that
// it causes no replication lag. The client's statement and the master's binary log are unchanged.
//
// The master's Announcer sees the statement's metadata lock and puts a notice into the log. Each
// Follower executes the statement beside ordinary replication, and holds it before its commit (see
// sqladmin.HeldAlter). When the log brings the master's transaction, the Follower releases its own, and
// the server receives an empty transaction with the master's GTID. In every other case it rolls the
// statement back, and ordinary replication applies.
//
// Invariants:
//
//  1. A follower commits the statement only after a transaction is chosen whose text, schema, start
//     time and logged settings equal those that it used.
//  2. It commits after all earlier transactions, or before those among them that only change rows if
//     the order cannot affect the result; see plan.
//  3. The statement commits atomically with a marker GTID. The pair of marker and master's GTID is on
//     disk before the release. So a server has the statement's effects exactly if it has either GTID,
//     also after a crash.
//  4. A marker without such a pair is an errant transaction, and the member is rebuilt.
//  5. A marker enters the log, as an empty transaction, only after the master's transaction. The
//     server's data is not copied until it has both from the log.
package alter
