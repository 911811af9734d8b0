// Package telemetry sets up a node's diagnostic log, a ring buffer of the latest log records, and
// the node's metrics.
//
// Unlike the node's status (see package api), logs and metrics never affect the cluster's
// decisions.
//
// Invariants:
//
//   - A record has a constant message. Variable data uses the snake_case keys that Keys lists.
//   - Level Error means that a person must act, and Warn that the node is degraded. Info reports each
//     change of state once. Debug may be noisy.
//   - The ring buffer never exceeds its limit and never blocks a writer.
package telemetry
