// Package transport carries consensus messages, announcements and small remote calls between the
// agents of a cluster, over TCP with mutual TLS.
//
// Each pair of nodes has one connection per direction. The dialer writes and the acceptor reads, so
// a node that reads slowly can still send its own messages. Only pongs (responses to pings) and
// call results flow back on a connection. docs/internals/transport.md describes the frames.
//
// Delivery is not reliable. A message that is lost (full queue, broken connection) is counted and
// never resent: consensus retransmits what it still needs. Messages arrive complete or not at all.
// Messages with entries, MsgAccept and MsgHandover arrive in the order sent; votes and
// acknowledgments may overtake them.
//
// Frames have no checksum, because TLS already authenticates the bytes in transit. A frame checksum
// would cover the same part of the path, and would also miss bit flips in memory before sending or
// after receiving. Entries have end-to-end checksums.
//
// Invariants: the sender of a message is the node in its certificate, not the one in the message;
// every size from the wire is checked before memory is allocated; Send never blocks; every queue
// has a limit.
//
// Goroutines: one accepts connections, and ends with the listener. For each peer, one dials and
// writes (a sender writes directly if that does not block) and one reads responses; they end when
// the peer is removed or the transport is closed. For each accepted connection, one reads and one
// writes responses; they end with the connection. Each call is handled in a goroutine whose context
// ends with the connection. Close stops them all and waits.
package transport
