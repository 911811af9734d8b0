// Package bootstrap lets nodes that know only each other's host names manage the membership: they
// create the cluster, join it, replace their previous identities and follow a changed list of hosts.
//
// A node without an ID runs Await before it opens a log or its peer port. A running node runs a
// Manager. Both collect reports from the listed hosts and act on the pure functions in decide.go.
//
// Invariants:
//
//   - A cluster is created only by the first listed host, and only if there was an instant at which
//     all listed hosts were empty and had the same list. A host that does not respond may hold a
//     cluster, so no timeout ends the wait. Hosts that a member has named count as listed, and a host
//     that has been a member does not count as empty (trace.go).
//   - Every other node gets its ID from the report of a leader, and enters the cluster as a learner
//     with that new ID. No log is ever opened under the ID of a log that has voted.
//   - Only a leader changes the membership, so nothing changes without a quorum.
//   - A member is removed only if another node has taken its host, or if a list without it was
//     committed and all members on that list are up.
//   - A node discards its data only after a leader of its cluster has reported that its ID cannot be
//     used, and keeps the files until it has joined again.
package bootstrap
