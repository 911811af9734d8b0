// Package clientpath determines whether new clients can connect through this node.
//
// A Monitor collects four kinds of evidence: probes of the node's own ports, which follow a client's path
// to the server that would answer; the other members' attempts to connect to these ports; the outcomes of
// real logins; and the limits and certificates that clients depend on. The pure function judge turns the
// evidence into problems, readiness, and the node's fitness for the virtual IP.
//
// Invariants:
//
//   - A fault counts only after it has lasted for seconds, and no longer after one successful test. A
//     failover is therefore not a fault.
//   - Nothing that a client can bring about without using up connections impairs the node.
//   - A fault that some clients survive makes the node unready only while another member serves.
package clientpath
