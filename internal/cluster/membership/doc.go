// Package membership decides who belongs to the cluster: it makes a cluster of blank nodes,
// admits, promotes and removes members, brings this node into its cluster, and keeps join
// tokens.
//
// What is decided is a value of the log, made by the leader, one at a time. Everything that
// leads there may be interrupted and repeated.
//
// Invariants:
//
//   - No change is proposed after which those that are up are no majority, unless an
//     operator forces it.
//   - A member is known by the identity of its log: a node that has lost its log has
//     forgotten what it promised, and is not let in again.
//   - Once a member has left, a node or a command is believed only by its own key, which the
//     log has, until the cluster has another secret: see trust.
//   - That a token is used is chosen before the cluster's secret is given for it.
package membership
