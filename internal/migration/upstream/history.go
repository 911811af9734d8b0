package upstream

import (
	"crypto/sha256"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

// A voided transaction has used up its GTID in the cluster's log. When the transaction is read from
// the source again, it enters the log under an alias: the same transaction number with a UUID that
// is derived from the original UUID. If the alias is voided too, it gets an alias in turn. The log
// alone therefore determines which of the source's transactions are in effect.

// aliasOf returns the alias of a GTID source (a UUID and tag). A voided transaction gets a GTID
// with this alias when it enters the log again.
func aliasOf(s gtid.Source) gtid.Source {
	sum := sha256.Sum256([]byte("phxsql alias " + s.UUID.String() + ":" + s.Tag))
	return gtid.Source{UUID: gtid.UUID(sum[:16])}
}

func alias(g gtid.GTID) gtid.GTID { return gtid.GTID{Source: aliasOf(g.Source), GNO: g.GNO} }

// history holds the executed and voided GTID sets of the cluster's log at one point in time.
type history struct{ executed, voided *gtid.Set }

func historyOf(j *journal.Journal) history {
	return history{executed: j.Executed(), voided: journal.Voided(j)}
}

// inEffect returns the GTIDs of the transactions that have taken effect. These are all transactions
// in the log, except voided transactions that have not yet been added again under an alias GTID.
func (h history) inEffect() *gtid.Set {
	set := h.executed.Clone()
	for s := range h.voided.Sources() {
		set.Subtract(h.pending(s))
	}
	return set
}

// pending returns the voided transactions of one GTID source (a UUID and tag) that have not yet
// been added to the log again under an alias GTID.
func (h history) pending(s gtid.Source) *gtid.Set {
	set := renamed(h.voided, s, s)
	if set.Empty() {
		return set
	}
	next := aliasOf(s)
	repeated := renamed(h.executed, next, next)
	repeated.Subtract(h.pending(next))
	set.Subtract(renamed(repeated, next, s))
	return set
}

// renamed selects the GTIDs of the first given GTID source from a set. It returns the same
// transaction numbers under the second GTID source.
func renamed(set *gtid.Set, from, to gtid.Source) *gtid.Set {
	out := &gtid.Set{}
	for s, intervals := range set.Sources() {
		if s != from {
			continue
		}
		for _, in := range intervals {
			out.AddInterval(to, in)
		}
	}
	return out
}

// next returns the GTID under which a transaction of the source enters the log. It returns false if
// the transaction is already in effect.
func (h history) next(g gtid.GTID) (gtid.GTID, bool) {
	for h.voided.Contains(g) {
		g = alias(g)
	}
	return g, !h.executed.Contains(g)
}

// original maps a GTID in the cluster's log, which may be an alias, to the transaction's GTID on
// the source.
func (h history) original(g gtid.GTID) gtid.GTID {
	for s := range h.voided.Sources() {
		if aliasOf(s) == g.Source {
			return h.original(gtid.GTID{Source: s, GNO: g.GNO})
		}
	}
	return g
}
