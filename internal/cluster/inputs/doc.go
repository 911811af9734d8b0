// Package inputs makes the log carry everything that followers need to compute what the master has
// computed. MySQL logs DDL as text, and replicas evaluate generated columns and functional indexes
// again, but MySQL does not log all inputs of those computations. The master adds the missing
// inputs:
//
//   - DDL gets the time zone and the unlogged variables of its session.
//   - A transaction gets its session's time zone if it changes a table whose expressions depend
//     on the zone.
//   - Before an ALTER TABLE numbers rows (assigns AUTO_INCREMENT values to existing rows), the log
//     gets the table's AUTO_INCREMENT counter. If no key orders the rows, the log also gets a
//     transaction that deletes them and inserts them again in the master's order.
//
// Three session variables, called the pinned variables, cannot be logged with row changes; see
// pinned. A session whose value of such a variable differs from the global value cannot use the
// tables that depend on the variable. Every member enforces this rule.
//
// The type Master has two roles. It provides the relay.Amender for the binary log reader (the
// tail), which reads a session's variables while that session's commit waits. It is also the
// proxy's Guard: if a command may number rows, Master keeps the ALTER TABLE from committing until
// the log has the inputs.
//
// Invariants:
//
//   - A statement that numbers rows is proposed to the log only after its inputs. Otherwise it is
//     refused, and the server's restart rolls it back.
//   - A transaction in which a client changes the mysql schema is never proposed in full. It is
//     refused, and the server's restart rolls it back.
//   - Writes to a scratch table (see scratch.go) are never proposed under the scratch table's name.
//   - Amend never waits for a lock that a later commit can hold. If it cannot read a session's
//     variables, it assumes the last known values and verifies them afterward. If they were wrong,
//     it requests a consistency check of the tables.
package inputs
