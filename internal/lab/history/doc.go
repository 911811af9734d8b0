// Package history checks the histories of database clients for anomalies. It consists of pure
// functions over recorded transactions, without clock, network or randomness.
//
// Transactions append unique values to lists and read whole lists. Because every value is written
// once, a list reveals the order of its writes, and every read reveals the version that it saw.
// This yields four kinds of dependency edges from a transaction A to a transaction B:
//
//	ww  B appended to a list right after A did
//	wr  B read a value that A appended
//	rw  A read a list, and B appended the next value, which A did not see
//	rt  A ended before B began
//
// A cycle of such edges is an anomaly, and so are reads of a list that contradict each other. The
// names of the anomalies follow Adya, "Weak Consistency: A Generalized Theory and Optimistic
// Implementations for Distributed Transactions" (1999). The inference of dependencies follows
// Kingsbury and Alvaro, "Elle" (2020).
//
// A transaction without a response is Unknown: it counts as committed if one of its values is read,
// and is ignored otherwise.
package history
