// Package drill injects faults into a running cluster and verifies its guarantees. It uses real
// phxsql and mysqld processes, signals, and network partitions between kernel namespaces.
//
// It is not a simulation; see internal/harness/sim. Each workload records the responses that its
// clients received, and checks them against every member's tables: acknowledged writes are present,
// refused ones are absent, and all members have the same rows.
package drill
