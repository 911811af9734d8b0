// Package relay transfers transactions between a MySQL server and the replicated log, in both
// directions.
//
//   - Tail attaches to the local master as its only semi-synchronous replica,
//     proposes the transactions that it reads, and acknowledges them once chosen.
//   - Source is the MySQL source that the local follower replicates from. It
//     sends chosen transactions only.
//
// The package does not select the master, start servers or implement consensus: it uses the
// interfaces journal.Log, Proposer and Validator. Package journal defines which log values are
// valid and which are void.
//
// Invariants:
//
//   - A position is acknowledged only after the value that ends there is chosen
//     and valid. A chosen value that is void was written by a deposed master.
//   - A follower is sent only values that are both chosen and valid.
//   - Memory use is bounded regardless of the size of a transaction or event.
package relay
