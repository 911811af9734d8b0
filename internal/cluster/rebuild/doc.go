// Package rebuild recovers a node that cannot catch up from its own log. It either makes the local
// log restart after the last transaction that the server has executed, or clones another member. It
// also serves as the donor for other members.
//
// Package decide determines when each of these happens. New data from any source is unverified
// until all its rows have been compared with the master's; see package consistency. Until then, the
// replaced data is kept, and the node is restricted:
//
//   - It serves no reads, and is not a donor.
//   - It does not vote, if it is a new member.
//   - It is not promoted while a member with verified data may return.
//
// Invariants:
//
//   - The node's own data is kept until a complete clone exists next to it.
//   - Log entries are trimmed only after their summary (journal.Base) is durable.
//   - All clones from one donor together are limited to copy.rate, and to less while commit latency
//     is elevated.
package rebuild
