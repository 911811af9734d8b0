package journal

import "github.com/phxsql/phxsql/internal/mysql/gtid"

// A crash can leave gaps in a server's GTID set. A server persists a GTID together with the
// transaction's rows. If a transaction writes no rows, its GTID is stored only in the binary log,
// which the node deletes before each start of mysqld. Examples are DROP TABLE IF EXISTS for a
// missing table, CREATE DATABASE IF NOT EXISTS for an existing database, FLUSH TABLES, and XA
// PREPARE on a replica. After a crash, the server therefore requests these statements again,
// although it has executed later transactions. Executing the statements again would be harmful: a
// DROP TABLE that preceded a CREATE TABLE would drop the new table.
//
// The master and the followers all commit in log order. A server that has a later transaction must
// therefore have executed the statement whose GTID it lacks. Such a server is sent only an empty
// transaction with that GTID. This reasoning does not apply to a transaction with rows: a server
// that lacks the GTID also lacks the rows; see source.ErrSkipped. The rules for XA transactions are
// in prepared.go.

// gaps detects the gaps in a replica's GTID set while the log is read in order for that replica.
// The reader is in a gap if the replica has already executed a transaction that comes later in the
// log. For example, for a replica with the GTIDs 1-3:7, the reader is in a gap at transactions 4 to
// 6.
type gaps struct {
	have    *gtid.Set // the replica's executed set
	ordered *gtid.Set // the executed transactions that show how far the replica has applied the log; see Journal.orderedGTIDs
	passed  *gtid.Set // the transactions in gaps.ordered that the log reader has already passed
	left    uint64    // the number of transactions in gaps.ordered that the log reader has not passed yet
}

// newGaps returns a tracker for the gaps in a replica's GTID set. The parameter have is the
// replica's gtid_executed, and ordered is the same set without empty and errant transactions; see
// Journal.orderedGTIDs. The parameter before holds the transactions that precede the log position
// at which reading starts.
func newGaps(have, ordered, before *gtid.Set) gaps {
	later := ordered.Minus(before)
	return gaps{have: have, ordered: ordered, passed: before.Clone(), left: later.Count()}
}

// has reports whether the replica has the given transaction. It also records that the log reader
// has passed that transaction.
func (h *gaps) has(g gtid.GTID) bool {
	if !h.have.Contains(g) {
		return false
	}
	if h.left > 0 && h.ordered.Contains(g) && h.passed.Add(g) {
		h.left--
	}
	return true
}

// within reports whether the log reader is in a gap, that is, whether the replica has a transaction
// that comes later in the log.
func (h *gaps) within() bool { return h.left > 0 }

// NonEmpty returns the subset of the given GTIDs that are in the log and belong to nonempty
// transactions.
func (j *Journal) NonEmpty(set *gtid.Set) *gtid.Set {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.orderedGTIDs(set)
}

// orderedGTIDs returns a server's GTID set without empty and errant transactions, which a server
// can have out of log order. The server has committed all other transactions in log order, so each
// GTID in the result proves that the server has executed the log up to that transaction. The caller
// holds mu.
func (j *Journal) orderedGTIDs(set *gtid.Set) *gtid.Set {
	p := set.Minus(j.empty)
	if !j.executed.ContainsSet(p) {
		errant := p.Minus(j.executed)
		p.Subtract(errant)
	}
	return p
}
