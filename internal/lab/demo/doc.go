// Package demo runs a cluster on one machine, on loopback. Each node is a real process with its own
// mysqld, log, ports and configuration.
//
// The package is not part of a cluster. It starts and initializes the nodes with package launch,
// and restarts nodes that exit so that users can watch them rejoin.
//
// Layout of a demo directory:
//
//	demo.json        its nodes and ports; marks the directory as removable by Clean
//	lock             held while nodes run; contains the supervisor's process ID
//	cluster.secret   shared by all nodes
//	nodeN.toml       configuration of node N
//	nodeN.log        log output of node N
//	nodeN.pid        process ID of node N
//	nodeN/           data of node N
//	client.cnf       options for the mysql client, including the password
//	mysql            runs the mysql client with client.cnf
//
// Invariants: a directory has at most one supervisor process; no node outlives its supervisor;
// Clean removes only a directory that has a demo.json and is not running.
package demo
