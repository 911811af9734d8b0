// Package alter runs a long ALTER TABLE on the followers at the same time as on the master, so that
// it causes no replication lag. The client's statement and the master's binary log are unchanged.
//
// The master's Announcer detects the statement by its metadata lock, and announces it in the
// replicated log with an entry called a notice. Each Follower executes the statement alongside
// ordinary replication, and holds it before its commit (see applier.HeldAlter). When the master's
// transaction arrives in the log, the Follower releases its own statement, that is, lets it commit.
// The follower's server then receives an empty transaction with the master's GTID. In every other
// case, the Follower rolls the statement back and leaves it to ordinary replication.
//
// Invariants:
//
//  1. A follower commits the statement only after the master's transaction is chosen in the log.
//     That transaction's SQL text, schema, start time and session settings must all equal the
//     values that the follower used.
//  2. The statement commits after all earlier transactions. As an exception, it may overtake
//     transactions that only change rows, if the order cannot affect the result; see plan.
//  3. The statement commits atomically with a GTID of its own, called the marker. Before the release,
//     the marker is stored on disk, paired with the master's GTID. A server therefore has the
//     statement's effects if and only if it has one of the two GTIDs, even after a crash.
//  4. If the server has committed a marker that is not paired on disk with a GTID of the master,
//     the marker is an errant transaction, and the member is rebuilt.
//  5. A marker enters the log, as an empty transaction, only after the master's transaction. A
//     server that has the marker is not cloned or backed up until it also has the master's GTID. It
//     may, however, be cloned before the marker has entered the log; see errant.Keeper.Inherit.
package alter
