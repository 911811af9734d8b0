// Package rebuild recovers a node that cannot catch up from its own log. There are two ways to
// recover. The node can keep its data, and restart its log after the last transaction that its
// server has executed. Or it can clone another member. The package also implements the donor's side
// of a clone.
//
// Package decide chooses between the two ways. New data from any source is unverified until all its
// rows have been compared with the master's; see package consistency. Until then, the replaced data
// is kept, and the node is restricted:
//
//   - It serves no reads, and is not a donor.
//   - It does not vote, if it is a new member.
//   - It becomes the master only if an operator forces its promotion.
//
// Invariants:
//
//   - The node's own data is kept until a complete clone exists next to it.
//   - Log entries are trimmed only after their summary (journal.Base) is durable.
//   - The setting copy.rate limits the combined rate of all clones from one donor. The donor sends
//     more slowly while commit latency is elevated.
package rebuild
