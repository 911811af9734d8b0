// Package peers is what the nodes of a cluster say to and ask of each other, besides
// consensus: announcements, about once a second, and calls with an answer.
//
// It takes no decisions. Who belongs to the cluster, and what a call does, is the business
// of whoever uses it.
//
// Invariants:
//
//   - An announcement never replaces a later one of the same process.
//   - A refusal keeps its name, hint and status on its way back to who asked.
//   - What was asked of a node that did not answer has an unknown outcome, and is never
//     reported as done or as not done.
package peers
