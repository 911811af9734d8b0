package batch

import (
	"bytes"
	"slices"
)

const (
	// maxTransactions and maxBytes limit the size of a batch. Larger batches save no further CPU
	// time.
	maxTransactions = 256
	maxBytes        = 512 << 10
	// minTransactions is the smallest number of transactions worth batching. Each batch has a cost,
	// because its GTIDs must be added to gtid_executed later. minUrgent is the minimum while a
	// caller is waiting for the replica to apply transactions. During such a wait, gtid_executed is
	// updated after every batch. Each batch then costs more, so minUrgent is higher.
	minTransactions = 4
	minUrgent       = 16
	// minRowEvents is the number of row events from which a single transaction is a batch of its own.
	minRowEvents = 4
)

// These constants estimate how long the applier takes for each operation, in microseconds. Only
// their proportions matter.
const (
	commitCost    = 200
	recordCost    = 100 // cost of updating a batch's row in Table
	statementCost = 15  // per row event that is not part of a batch
	eventCost     = 25
	bytesPerCost  = 20
	diskReadCost  = 500 // per row event
)

// Applier describes the state of the replica's applier, which determines how transactions are
// divided into batches.
type Applier struct {
	Workers   int  // number of transactions applied in parallel
	DiskBound bool // the applier reads rows from disk
	Behind    bool // the applier has not kept up with the batches so far
	Urgent    bool // a caller is waiting for the applier
	Serial    bool // the workers have deadlocked, so each unit must run alone
}

// unit is what the applier commits at once, as the index range [from, to) of transactions.
type unit struct {
	from, to int
	isBatch  bool // the statements are merged; false only for a single transaction
}

// plan divides transactions into units (batches or single transactions). Large batches need the
// least CPU time, but are more likely to depend on each other, which prevents parallel apply. plan
// prefers the largest batches. If the applier is lagging or reads from disk, plan also estimates
// the apply time for smaller batch sizes, and picks a smaller size if that saves more than 20%. The
// result may contain no batch at all.
func plan(txns []transaction, a Applier) []unit {
	minSize := minTransactions
	if a.Urgent {
		minSize = minUrgent
	}
	best := divide(txns, minSize, maxTransactions)
	if !a.Behind && !a.DiskBound {
		return best
	}
	shortest := duration(txns, best, a)
	for _, size := range []int{64, 16, 1} {
		units := divide(txns, minSize, size)
		if d := duration(txns, units, a); d < shortest*4/5 {
			best, shortest = units, d
		}
	}
	return best
}

// divide splits txns into units of either one transaction or minSize to maxSize transactions.
func divide(txns []transaction, minSize, maxSize int) []unit {
	var units []unit
	for from := 0; from < len(txns); {
		to := from + 1
		size := len(txns[from].statements)
		zone := txns[from].session.TimeZone
		for ; to < min(len(txns), from+maxSize) && size+len(txns[to].statements) <= maxBytes; to++ {
			s := txns[to].session
			if zone == nil {
				zone = s.TimeZone
			}
			if s.Settings != txns[from].session.Settings || (s.TimeZone != nil && !bytes.Equal(s.TimeZone, zone)) {
				break
			}
			size += len(txns[to].statements)
		}
		if to-from < minSize {
			to = from + 1
		}
		units = append(units, unit{from, to, to-from > 1 || txns[from].rowEvents >= minRowEvents})
		from = to
	}
	return units
}

// duration estimates how long the applier takes to commit the given units (batches or single
// transactions). The units can run in parallel, but they start in order and commit in order.
func duration(txns []transaction, units []unit, a Applier) int {
	committed := make([]int, len(units))
	committedAt := func(i int) int {
		if i < 0 {
			return 0
		}
		return committed[i]
	}
	start, barrier := 0, -1
	for i, u := range units {
		cost, perEvent := commitCost, eventCost
		var after int64
		if u.to-u.from > 1 {
			cost += recordCost
		}
		if !u.isBatch {
			perEvent += statementCost
		}
		if a.DiskBound {
			perEvent += diskReadCost
		}
		for _, t := range txns[u.from:u.to] {
			cost += t.rowEvents*perEvent + len(t.statements)/bytesPerCost
			after = max(after, t.order.After)
		}
		// Count the earlier units that must commit before this unit starts. The variable "after" is
		// the sequence number of the transaction on which this unit depends. This unit waits for
		// the unit that contains that transaction, and for all preceding units.
		needed, _ := slices.BinarySearchFunc(units[:i], after+1, func(u unit, sequence int64) int {
			return int(txns[u.from].order.Sequence - sequence)
		})
		start = max(start, committedAt(needed-1), committedAt(i-max(1, a.Workers)), committedAt(barrier))
		if a.Serial || mustRunAlone(txns[u.from:u.to]) {
			start, barrier = committedAt(i-1), i
		}
		committed[i] = max(start+cost, committedAt(i-1))
	}
	return committedAt(len(units) - 1)
}

// mustRunAlone reports whether any of the transactions could deadlock with another worker.
func mustRunAlone(txns []transaction) bool {
	for i := range txns {
		if txns[i].alone {
			return true
		}
	}
	return false
}
