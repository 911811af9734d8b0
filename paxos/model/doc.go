// Package model contains Promela models of the protocol of package paxos, and a test that checks
// them with the model checker spin. agreement.pml verifies that each instance has only one chosen
// value, lease.pml that only one member holds the lease, and read.pml that read index queries are
// safe. README.md describes what the models cover.
//
// The test needs spin and a C compiler and is skipped without them. 'make model' runs the large
// configurations.
package model
