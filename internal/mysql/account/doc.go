// Package account manages the accounts of a MySQL server.
//
// Clients creates and changes the accounts of applications. Its statements are written to the binary
// log, so they run only on the master. Agents manages the accounts that the agents use. They are local
// to each server: the server recreates them at every start, together with the stored procedures that
// package rewrite calls, and no change to them is written to the binary log.
package account
