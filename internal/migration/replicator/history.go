package replicator

import (
	"crypto/sha256"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

// A voided transaction is one that was canceled after it had entered the cluster's log. Its GTID
// cannot be used again. When the same transaction is read from the source again, it therefore gets
// a substitute GTID, called an alias. The alias has the same transaction number, and a UUID that is
// derived from the original UUID. If the transaction is voided again, the next alias is derived
// from the previous alias. Because aliases can be computed, the log alone tells which of the
// source's transactions are in effect.

// aliasOf returns the substitute for the UUID and tag of a GTID. If a transaction is voided
// (canceled in the log) and then added again, its new GTID consists of this substitute and the
// original transaction number.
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

// inEffect returns the GTIDs of the transactions in the cluster's log that have taken effect. A
// voided (canceled) transaction is included only if it has since entered the log again under a
// substitute GTID; see aliasOf.
func (h history) inEffect() *gtid.Set {
	set := h.executed.Clone()
	for s := range h.voided.Sources() {
		set.Subtract(h.pending(s))
	}
	return set
}

// pending returns the transactions that were voided (canceled in the log) and have not yet been
// added again under a substitute GTID. It considers only the GTIDs with the UUID and tag in s.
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

// renamed selects the GTIDs of a set that have one UUID and tag, and returns the same transaction
// numbers under another UUID and tag. For example, renamed("A:1-3,B:7", A, C) is "C:1-3". If the
// last two arguments are equal, it only filters the set.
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

// next returns the GTID under which a transaction of the source must enter the cluster's log. This
// is the transaction's own GTID, or a substitute (see aliasOf) if an earlier attempt was voided.
// The second result is false if the transaction is already in the log and in effect.
func (h history) next(g gtid.GTID) (gtid.GTID, bool) {
	for h.voided.Contains(g) {
		g = alias(g)
	}
	return g, !h.executed.Contains(g)
}

// original returns the GTID that a transaction in the cluster's log has on the source. The two
// differ if the transaction was voided and then added again under a substitute GTID (an alias).
func (h history) original(g gtid.GTID) gtid.GTID {
	for s := range h.voided.Sources() {
		if aliasOf(s) == g.Source {
			return h.original(gtid.GTID{Source: s, GNO: g.GNO})
		}
	}
	return g
}
