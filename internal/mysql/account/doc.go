// Package account manages the accounts of a MySQL server.
//
// The type Clients creates and changes the accounts of applications. Its statements are written to
// the binary log, so they run only on the master.
//
// The type Agents manages the accounts that the agents use. Those accounts are local to each
// server, and no change to them is written to the binary log. The server recreates them at every
// start, together with the stored procedures that package rewrite calls.
package account
