// Package clientaddr makes an unmodified MySQL server see the real addresses of clients that
// connect through this program.
//
// The server listens on its own loopback address, and calls getpeername once for each connection.
// This program intercepts that one system call with seccomp user notification. If this program
// opened the connection, it returns the client's address; otherwise it returns an error, and the
// server closes the connection. The listening socket is also replaced with a Unix socket, which
// is cheaper. Other system calls are unaffected.
//
// This requires no privileges, namespaces or files. If the system does not allow the interception,
// the server accepts no TCP connections, and Addresses.Err returns the reason.
package clientaddr
