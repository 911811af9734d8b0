// Package model contains Promela models of the protocol of package paxos, and a test that checks
// them with spin. agreement.pml verifies one value per instance, lease.pml a single lease holder,
// and read.pml read index queries. README.md describes what they cover.
//
// The test needs spin and a C compiler and is skipped without them. 'make model' runs the large
// configurations.
package model
