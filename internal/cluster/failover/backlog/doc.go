// Package backlog estimates how long a failover would take, and finds what would delay it.
//
// A member's backlog consists of the transactions in the replicated log that its server has not
// applied yet. A new master must apply its backlog before it accepts writes. Each member's Monitor
// measures that member's backlog. The log shows which transactions are pending and how long they
// took on the master, and the local server reports its progress. The function Failover combines the
// measurements that the members announce.
//
// The results are for operators only; no decision depends on them. A duration is reported as
// unknown unless a measurement supports it. Text that comes from clients is truncated, made
// printable and stripped of string literals.
package backlog
