package journal

import (
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/replication/entry"
)

// A server keeps a GTID on disk together with the transaction's rows. What has
// no rows of its own there is remembered in the binary log only, and the restart
// recipe removes that: DROP TABLE IF EXISTS of a table that is not there, CREATE
// DATABASE IF NOT EXISTS of one that is, FLUSH TABLES, an XA PREPARE on a
// replica. After a crash the server asks for such a statement again although it
// has what came later, and executing it then would do harm: the DROP TABLE
// before a CREATE TABLE drops the table that has been made since.
//
// A server commits in the order of its log, and so does a replica of ours. A
// statement that is missing before one that is there has therefore been
// executed. The server gets an empty transaction of the same GTID for it.
// Missing rows are no such case and are sent as they are: they are what a server
// never forgets alone. XA has rules of its own: see undecided.

// holes knows, while a dump proceeds, whether the replica holds something that
// is still to come.
type holes struct {
	have   *gtid.Set // what the replica has
	proof  *gtid.Set // the part of it that shows how far it is; see Journal.proof
	passed *gtid.Set // the part of the proof that the dump has passed
	left   uint64    // how many of them it has not
}

// newHoles returns the holes of a replica that has a set, for a dump that begins
// behind the transactions of before.
func newHoles(have, proof, before *gtid.Set) holes {
	later := proof.Clone()
	later.Subtract(before)
	return holes{have: have, proof: proof, passed: before.Clone(), left: later.Count()}
}

// has reports whether the replica has a transaction, which the dump passes now.
func (h *holes) has(g gtid.GTID) bool {
	if !h.have.Contains(g) {
		return false
	}
	if h.left > 0 && h.proof.Contains(g) && h.passed.Add(g) {
		h.left--
	}
	return true
}

// within reports whether the dump stands before something that the replica has.
func (h *holes) within() bool { return h.left > 0 }

// proof is the part of what a server holds that shows how far it has executed the log; mu
// is held.
func (j *Journal) proof(set *gtid.Set) *gtid.Set {
	p := set.Clone()
	p.Subtract(j.empty)
	if !j.executed.ContainsSet(p) {
		errant := p.Clone()
		errant.Subtract(j.executed)
		p.Subtract(errant)
	}
	return p
}

// emptyOnes lists the empty transactions of a value that counts.
func emptyOnes(v *entry.Value) []gtid.GTID {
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
