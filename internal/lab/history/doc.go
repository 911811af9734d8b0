// Package history checks the histories of database clients for anomalies. It consists of pure
// functions over recorded transactions, without clock, network or randomness.
//
// Transactions append unique values to lists and read whole lists. Because every value is written
// once, a list reveals the order of its writes, and every read reveals the version that it saw.
// This yields the dependencies between transactions:
//
//	ww  one appended right after the other, to the same list
//	wr  one read what the other appended
//	rw  one read a list that lacks the other's append, which came next
//	rt  one had ended before the other began
//
// A cycle of such edges, or a list that contradicts another one, is an anomaly. The names are those
// of Adya, "Weak Consistency: A Generalized Theory and Optimistic Implementations for Distributed
// Transactions" (1999); the inference is that of Kingsbury and Alvaro, "Elle" (2020).
//
// A transaction without a response is Unknown: it counts as committed if one of its values is read,
// and is ignored otherwise.
package history
