// Package decide contains a node's failover logic: when to start its server, when to replicate,
// when to be promoted to master and when to step down.
//
// Decide is a pure function from the node's state (View) to the actions to take now. It has no
// clock, I/O or state of its own: durations and operations in progress are part of the view.
// Package control collects the view, executes the actions and calls Decide again after every
// change.
//
// Package paxos elects the leader. The leader becomes the master in these steps:
//
//	leader ready -> epoch entry chosen -> all earlier transactions executed
//	  -> replication stopped -> tail attached -> writable -> gate open -> events enabled
//
// An epoch is one master's period of service, and begins with an entry in the log. The tail is the
// node's semi-sync replica connection to its own server, through which commits reach the log. The
// gate admits clients of the read-write port. The gate opens only when the server is ready for
// clients, and closing it is the first step of a demotion. In read-only mode the server is fenced
// (super_read_only stays on) instead of made writable, and scheduled events stay disabled. The gate
// stays open while the mode changes.
//
// Invariants, implemented by Check and tested with random views:
//
//   - The gate opens only on a leader that holds a lease and whose epoch is the latest in the log.
//     Its server must have executed all earlier transactions and have the tail attached. The server
//     must also be writable, or be fenced in read-only mode.
//   - A node whose data differs or is unverified serves no reads. While it is ineligible, it is not
//     a candidate and takes no step of a promotion; see View.Ineligible.
//   - In read-only mode no server becomes writable and no events are enabled.
//   - The gate closes before a server is killed or leadership is transferred.
//   - A dirty server, which may hold transactions with an unknown outcome, is killed. It is never
//     shut down cleanly, used as a replica or switched over.
//   - A server never becomes writable while it replicates or has no tail.
package decide
