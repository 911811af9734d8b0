// Package source is the MySQL source that the local follower, or the server of a restore, replicates
// from. It reads transactions from the replicated log.
//
// Invariants:
//
//   - A follower is sent only values that are both chosen and valid; see package journal.
//   - Memory use is bounded regardless of the size of a transaction or event.
//   - All transactions take one path; see send.go.
package source
