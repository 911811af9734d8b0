package journal

import (
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/replication/entry"
)

// A server persists a GTID together with the transaction's rows. The GTID of a transaction that
// writes no rows is stored only in the binary log, which is removed before each start. Examples are
// DROP TABLE IF EXISTS for a missing table, CREATE DATABASE IF NOT EXISTS for an existing one,
// FLUSH TABLES, and XA PREPARE on a replica. After a crash the server requests such a statement
// again, although it has later transactions. Executing it then would be harmful: a DROP TABLE that
// preceded a CREATE TABLE would drop the new table.
//
// A server commits in log order, and so do our replicas. A missing statement that precedes an
// executed transaction has therefore been executed, and the server is sent an empty transaction
// with its GTID. Missing row transactions are sent unchanged, because a server never loses their
// GTID without their rows. XA has its own rules; see undecided.

// gaps tracks, while the log is sent to a replica, whether the replica has already executed a
// transaction that comes later in the log.
type gaps struct {
	have   *gtid.Set // the replica's executed set
	proof  *gtid.Set // the executed transactions that show how far the replica has applied the log; see Journal.proof
	passed *gtid.Set // the transactions in proof that the dump has already passed
	left   uint64    // the number of transactions in proof that the dump has yet to pass
}

// newGaps returns a gap tracker for a replica. The argument have is the replica's executed set, and
// before holds the transactions that precede the start of the dump.
func newGaps(have, proof, before *gtid.Set) gaps {
	later := proof.Minus(before)
	return gaps{have: have, proof: proof, passed: before.Clone(), left: later.Count()}
}

// has advances past a transaction, and reports whether the replica has it.
func (h *gaps) has(g gtid.GTID) bool {
	if !h.have.Contains(g) {
		return false
	}
	if h.left > 0 && h.proof.Contains(g) && h.passed.Add(g) {
		h.left--
	}
	return true
}

// within reports whether the dump is in a gap, that is, before a transaction that the replica has.
func (h *gaps) within() bool { return h.left > 0 }

// proof returns the subset of a server's GTID set that proves how far it has executed the log. It
// excludes empty and errant transactions. The caller holds mu.
func (j *Journal) proof(set *gtid.Set) *gtid.Set {
	p := set.Minus(j.empty)
	if !j.executed.ContainsSet(p) {
		errant := p.Minus(j.executed)
		p.Subtract(errant)
	}
	return p
}

// emptyTransactions lists the empty transactions of a valid value.
func emptyTransactions(v *entry.Value) []gtid.GTID {
	var list []gtid.GTID
	rest := v.Events
	for k := range v.Txns {
		if queryevent.IsEmpty(rest[:v.Txns[k].Size]) {
			list = append(list, v.Txns[k].GTID)
		}
		rest = rest[v.Txns[k].Size:]
	}
	return list
}
