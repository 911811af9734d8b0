// Package schema describes the tables, foreign keys and stored programs of a server, and tells
// which of these descriptions a logged statement makes outdated.
//
// The package holds no state of a node. The readers of the log stand at different positions, so
// each has a Cache of its own, and passes it the Change of every statement that it reads.
package schema
