// Package api defines the node's admin API, which is HTTP and JSON over mutual TLS: its routes, types,
// errors and client. All administration of a running node goes through it, including the command
// line. Package apiserver serves it.
//
// Each route is declared once, in routes.go. A route that changes the cluster can be called on any
// member, unless its comment says otherwise.
//
// Invariants:
//   - Every failure is one Error: a stable name for programs, a reason for people, and a hint that
//     says what to do next.
//   - Requests and responses have a size limit, except for streams, which end when the client
//     disconnects.
//   - Fields are only added. A client ignores unknown fields; a server rejects them in requests.
package api
