package upstream

import (
	"crypto/sha256"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

// A voided transaction is a transaction that was canceled after it had entered the cluster's log.
// Its GTID cannot be used again. When the transaction is read from the source again, it therefore
// enters the log under an alias GTID. The alias has the same transaction number, and a UUID that is
// derived from the original UUID. If the transaction is voided again, the next alias is derived
// from the previous alias. The log alone therefore determines which of the source's transactions
// are in effect.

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

// pending returns the voided transactions that have not yet entered the log again under an alias
// GTID. It considers only the given GTID source (a UUID and tag).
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

// renamed moves transaction numbers from one GTID source (a UUID and tag) to another. It returns a
// new set, which has the numbers of the first source under the name of the second source. GTIDs of
// other sources are omitted.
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
