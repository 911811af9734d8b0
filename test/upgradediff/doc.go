// Package upgradediff measures how well a rehearsal predicts an upgrade; see 'make drill NAME=upgrade'.
//
// Statements of MySQL's regression suite and of the session generator run on stock servers of both series, and
// on the earlier one through the proxy. Each that fails only on the later series gets a rehearsal of its own,
// which must not pass without naming it.
package upgradediff
