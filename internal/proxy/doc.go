// Package proxy serves a node's client ports: the read-write port, which routes to the master, and
// the read-only port, which routes to the local server. The optional splitting port is a read-write
// port whose queries can run on followers. The proxy is not a connection pool or a cache.
// Only the server decides whether a login succeeds.
//
// A client sees either what a single server would have shown it, or an error or a closed connection
// that correctly reflects what happened. The following invariants guarantee this:
//
//   - On the master, bytes from the server reach a client only if the lease was valid after they were read.
//   - A connection from another member is never forwarded again.
//   - A session has at most one command outstanding. Pipelined commands wait in the proxy. Only the statement
//     that enables the session trackers can precede that command; see session_start.go.
//   - A session migrates only if its whole state is known; see package state.
//   - A command is sent to a second server only if the first server has provably not committed it.
//     Its outcome is reported only if the log proves that outcome; see package outcome.
//   - A waiting command is not sent once its client has disconnected or killed it; see package lifecycle.
//
// File pipeline.go lists the stages that a command passes.
//
// A session has one goroutine per direction. After the login, these goroutines only wait, and a few
// event loops (see package socket) do the work for all sessions. Code that may block must call
// socket.HandOff first. An idle session holds no read buffer.
//
// Authentication plugins that trust the peer of a Unix socket (auth_socket) must not be installed,
// because they would see this process instead of the client.
package proxy
