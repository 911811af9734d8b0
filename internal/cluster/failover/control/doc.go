// Package control runs the node's control loop: it collects the node's state, passes it to
// decide.Decide, executes the resulting actions, and repeats.
//
// It makes no decisions. Package decide determines which actions run and in which order; this
// package implements them.
//
// One goroutine owns the loop. The loop's state is split into parts, each with its own type: the
// leadership, the server, the tail, the data, the health, the client ports, the work in progress,
// and operator requests. Only a part's methods change its fields, and the input of decide.Decide is
// assembled from the parts.
//
// Terms:
//
//   - The gate admits clients of the read-write port to the local server. It is open only on the
//     master.
//   - The tail is the node's semi-sync replica connection to its own mysqld. It reads the master's
//     binary log, and proposes each transaction to the replicated log.
//   - An epoch is one master's period of service. It begins with an entry in the replicated log.
//   - A slow action, such as starting mysqld, runs in the background and returns its result to the
//     loop. Only one runs at a time. All other actions are fast, and run in the loop itself.
//
// Invariants:
//
//   - Fast actions, above all closing the gate, never wait for a slow one.
//   - Results from an earlier server process or an earlier leadership term never affect a decision.
package control
