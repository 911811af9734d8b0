// Package membership manages the members of the cluster. It creates a cluster from blank nodes,
// admits, promotes and removes members, joins this node to its cluster, and manages tokens.
//
// Each membership change is a log entry, and the leader proposes one at a time. The steps that
// prepare a change, such as inviting a new node, can be interrupted and repeated.
//
// Invariants:
//
//   - No change is proposed that would leave the running members without a quorum, unless an
//     operator forces it.
//   - A member is identified by its log. A node that has lost its log has forgotten its promises,
//     and is not readmitted.
//   - After a member has left, and until the cluster secret is rotated, a node or a command is
//     authenticated only by its own key, which is in the log; see trust.
//   - The use of a token is committed before the cluster secret is released for it.
package membership
