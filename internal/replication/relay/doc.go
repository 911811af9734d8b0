// Package relay has what is common to the two directions in which transactions pass between a MySQL
// server and the replicated log: package tail reads the master's transactions into the log, and package
// source sends the log to a follower. Neither selects the master, starts servers or implements consensus.
package relay
