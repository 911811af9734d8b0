// Package determinism makes the log carry everything that followers need to compute what the master has
// computed. MySQL logs DDL as text, and replicas evaluate generated columns and functional indexes
// again, but MySQL does not log all inputs of those computations. The master adds the missing
// inputs:
//
//   - DDL gets its session's time zone, and the session variables that MySQL omits from the binary
//     log.
//   - A transaction gets its session's time zone if it changes a table whose expressions depend
//     on the zone.
//   - Before an ALTER TABLE numbers rows (assigns AUTO_INCREMENT values to existing rows), the log
//     gets the table's AUTO_INCREMENT counter. If no key orders the rows, the log also gets a
//     transaction that deletes them and inserts them again in the master's order.
//
// Three session variables, such as div_precision_increment, affect expressions but cannot be logged
// with row changes. They are called the pinned variables; see pinned. A session that has a
// non-global value of a pinned variable cannot use the tables whose expressions depend on that
// variable. Every member enforces this rule.
//
// The rules apply to everything that a command may run, also in stored programs and prepared
// statements; see examination.go. What cannot be refused puts its tables in doubt, and they are
// compared; see doubts.go.
//
// The type Master has two roles. It provides the tail.Amender for the binary log reader (the
// tail), which adds a session's variables while that session's commit waits. Master also
// implements proxy.Guard, which checks client commands before they run. If a command may number
// rows, Master keeps the ALTER TABLE from committing until the log has the table's row order and
// AUTO_INCREMENT counter.
//
// Invariants:
//
//   - A statement that numbers rows is proposed to the log only after its inputs. Otherwise it is
//     refused, and the server's restart rolls it back.
//   - A transaction in which a client changes the mysql schema is never proposed in full. It is
//     refused, and the server's restart rolls it back. Only the log tables can be emptied.
//   - Writes to a scratch table (see scratch.go) are never proposed under the scratch table's name.
//   - The tail runs a query only if nothing that was read in advance is known to be current; see
//     readahead.go, sessionzone.go and traits.go. The exceptions are the checks of rare DDL, and of
//     cascades if the server logs them; see defects.go.
//   - Amend never waits for a lock that a later commit can hold. If it cannot read a session's
//     variables, it takes the global values at the session's login and the changes that the proxy
//     has seen since. The proxy can miss a change, so Amend verifies the values afterward. If they
//     were wrong, and always after DDL, it requests a consistency check of the tables.
package determinism
