// Package relay carries transactions between a MySQL server and the replicated
// log, both ways.
//
//   - Tail attaches to the local master as its only semi-synchronous replica,
//     proposes what it reads, and acknowledges what is chosen.
//   - Source is the MySQL source that the local follower replicates from. It
//     sends chosen transactions only.
//
// The package does not decide who is master, does not start servers and does
// not implement consensus: it uses the interfaces journal.Log, Proposer and
// Ledger. Package journal defines which values of the log count.
//
// Invariants:
//
//   - A position is acknowledged only after the value that ends there was chosen
//     and counts. A chosen value that is void was written by a deposed master.
//   - A follower is never sent anything that is not chosen and does not count.
//   - Memory is bounded whatever the size of a transaction or of an event.
package relay
