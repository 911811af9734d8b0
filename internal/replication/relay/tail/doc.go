// Package tail attaches to the local master as its only semi-synchronous replica, proposes the
// transactions that it reads, and acknowledges them once they are chosen.
//
// Invariants:
//
//   - A position is acknowledged only after the value that ends there is chosen and valid. A chosen
//     value that is void was written by a deposed master; see package journal.
//   - Memory use is bounded regardless of the size of a transaction or event.
package tail
