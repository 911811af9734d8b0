// Package rebuild brings a node back that its log cannot bring back. It places the log
// behind what the server holds, or gets a copy of another member's data; and it gives other
// members copies of this node's.
//
// When each of these is done is decided elsewhere; see package decide. New data, wherever they
// come from, are unproved until all their rows were compared with the master's; see package
// audit. Until then nobody reads them, the node does not vote if it is new, leads only when no
// other member with data could, and gives no copies; what the data have replaced stays.
//
// Invariants:
//
//   - The own data stay until a whole copy lies beside them.
//   - What a journal begins from is durable before its log is trimmed to it.
//   - All copies that a node gives take no more bytes than copy.rate together, and less while
//     commits take longer than before.
package rebuild
