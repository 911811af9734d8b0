// Package acl makes the accounts of a cluster equal to those of a source server.
//
// It compares the grant tables of both servers and executes the statements that remove the
// differences. It never replays the source's account statements: their syntax and effect depend on
// the MySQL version, and some administrators of MySQL 5.7 change the grant tables directly. The
// initial copy and the replication that follows it use the same Reconciler.
//
// Invariants:
//
//   - An account that the import did not create is changed only by SetPassword.
//   - A new account stays locked until it has its privileges and partial revokes.
//   - No account gets a privilege that clients of a cluster cannot have.
//   - All state is in the grant tables, so an interrupted run can be repeated on any member.
package acl
