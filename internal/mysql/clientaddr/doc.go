// Package clientaddr shows an unmodified MySQL server the addresses of clients that reach
// it through this program.
//
// The server listens on an address of the loopback of its own and asks the kernel, once
// for each connection, who is at the other end (getpeername). This one system call of the
// server's process is answered by this program instead (seccomp's user notification): with
// the client's address if this program has made the connection, and with an error, upon
// which the server closes it, if anybody else has. All other calls go on as always. With the
// answer comes a Unix socket in the place of the one that the server has accepted: it costs less.
//
// It needs no privileges, no namespaces and nothing on the disk. Where the system does not
// allow it, the server is told not to listen at all, and Err says why.
package clientaddr
