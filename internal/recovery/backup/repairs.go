package backup

import (
	"bytes"
	"context"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/admin/events"
	"github.com/phxsql/phxsql/internal/cluster/consistency"
	"github.com/phxsql/phxsql/internal/mysql/ddl"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/recovery/archive"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

// A consistency check repairs rows outside the log, typically after an ALTER TABLE that each server
// evaluated differently. A restore replays that statement and diverges in the same way. The log does
// hold the notice that starts the repair, so whichever member archives the notice records an
// archive.Repair. That limits what earlier full backups cover and starts a new one.

// maxRepairScan limits the search for the cause of a repair, in bytes of the log.
const maxRepairScan = 1 << 30

// auditPass identifies one pass of a consistency check.
type auditPass struct {
	master paxos.NodeID
	number uint64
}

// divergence caches the result of lastExact for the later rounds of a long repair.
type divergence struct {
	pass  auditPass
	table consistency.Table
	exact time.Time
}

// recordRepair archives a marker if the entry starts a repair or reports a failed replay. Now is the
// newest commit time so far.
func (w *logWriter) recordRepair(ctx context.Context, e paxos.Entry, now time.Time) error {
	v := valueOf(e)
	round, ok := auditRound(v)
	if (!ok || !round.Repair) && !replayFailed(v) && !voids(v) {
		return nil
	}
	repair, pass := archive.Repair{Instance: e.Instance, Exact: now}, auditPass{round.Master, round.Pass}
	for _, piece := range round.Chunks {
		if w.diverged.pass != pass || w.diverged.table != piece.Table {
			w.diverged = divergence{pass, piece.Table, lastExact(w.log, e.Instance, piece.Table, now)}
		}
		if w.diverged.exact.Before(repair.Exact) {
			repair.Exact = w.diverged.exact
		}
	}
	w.interrupted = true
	return w.archive.PutRepair(ctx, repair)
}

// lastExact returns the time just before the first ALTER of a table since the table was last
// compared, or now if there is none. It reads the log backward from the notice of a repair.
func lastExact(log journal.Log, notice paxos.Instance, table consistency.Table, now time.Time) time.Time {
	exact, altered, repairing := now, false, map[auditPass]bool{}
	reachedEnd := map[auditPass]bool{} // passes alternate, so only one that covered the whole table counts
	for i, size := notice, 0; i >= max(log.First(), 1) && size < maxRepairScan; i-- {
		e, err := log.Read(i)
		if err != nil {
			break // trimmed
		}
		size += len(e.Data)
		v := valueOf(e)
		if at, ok := firstAlter(v, table); ok {
			exact, altered = at.Add(-time.Microsecond), true
		}
		round, ok := auditRound(v)
		if !ok || !slices.ContainsFunc(round.Chunks, func(p consistency.Chunk) bool { return p.Table == table }) {
			continue
		}
		pass := auditPass{round.Master, round.Pass}
		whole := false
		for _, p := range slices.Backward(round.Chunks) {
			reachedEnd[pass] = reachedEnd[pass] || p.Table == table && p.Through == nil
			whole = whole || reachedEnd[pass] && p.Table == table && p.After == nil
		}
		if repairing[pass] = repairing[pass] || round.Repair || round.Check; altered || whole && !repairing[pass] {
			break
		}
	}
	return exact
}

// valueOf returns the zero value for an entry that holds none.
func valueOf(e paxos.Entry) entry.Value {
	if v, err := entry.Decode(e.Data); e.Kind == paxos.Normal && err == nil {
		return v
	}
	return entry.Value{}
}

// replayFailed reports whether a follower was rebuilt because it could not apply the log. A restore
// from an earlier full backup may fail at the same transaction.
func replayFailed(v entry.Value) bool {
	if v.Kind != entry.Event {
		return false
	}
	e, err := events.Decode(v.Events, 0)
	return err == nil && e.Kind == events.Rebuilt && e.Cause == events.CauseDiverged
}

// voids reports whether transactions of an import were voided. A restore from an earlier full backup
// can reach the first of them before it knows that.
func voids(v entry.Value) bool {
	if v.Kind != entry.Settings {
		return false
	}
	c, err := entry.DecodeChange(v.Events)
	return err == nil && c.Set[string(journal.VoidKey)] != ""
}

func auditRound(v entry.Value) (consistency.Round, bool) {
	if v.Kind != entry.Audit {
		return consistency.Round{}, false
	}
	round, err := consistency.DecodeRound(v.Events)
	return round, err == nil
}

// firstAlter returns the commit time of the first transaction of a value that may alter a table.
func firstAlter(v entry.Value, table consistency.Table) (time.Time, bool) {
	if v.Kind != entry.Transactions {
		return time.Time{}, false
	}
	for _, t := range v.Txns {
		events := v.Events[:t.Size]
		v.Events = v.Events[t.Size:]
		if mayAlter(queryevent.DDLOf(events), table) {
			at, err := archive.CommitTime(bytes.NewReader(events))
			return at, err == nil
		}
	}
	return time.Time{}, false
}

// mayAlter reports whether a statement may be an ALTER TABLE that changes the table.
func mayAlter(d ddl.Statement, table consistency.Table) bool {
	matches := func(n ddl.Name) bool { return n.MayBe(table.Schema, table.Name) }
	return d.Verb == ddl.Alter && (d.Unknown || d.Kind == ddl.Table && slices.ContainsFunc(d.Tables(), matches))
}
