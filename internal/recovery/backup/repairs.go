package backup

import (
	"bytes"
	"context"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/admin/events"
	"github.com/phxsql/phxsql/internal/cluster/verify/consistency"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/recovery/archive"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/paxos"
)

// A consistency check repairs differing rows without writing the changes to the log. Rows typically
// differ because each server evaluated an ALTER TABLE differently. A restore replays that ALTER
// TABLE too, so the restored rows can also differ from the master's rows. Replaying the rest of the
// log does not repair them.
//
// The log does, however, contain an entry that announces the repair. The member that archives this
// entry also stores a marker in the archive (archive.Repair). The marker triggers a new full
// backup, and limits earlier full backups to the points in time before the rows diverged.

// maxRepairScan limits how many bytes of the log are searched for the cause of a repair.
const maxRepairScan = 1 << 30

// checkRun identifies one pass of a consistency check.
type checkRun struct {
	master paxos.NodeID
	number uint64
}

// divergence caches the result of lastExact for one table in one run of a consistency check: the
// last time at which the table's rows were presumably identical on all servers. The repair of one
// table can span many log entries. Without the cache, each of them would cause a search of the log.
type divergence struct {
	pass  checkRun
	table consistency.Table
	exact time.Time
}

// recordRepair stores a marker in the archive (see archive.Repair) if log entry e shows that a
// restore from an earlier backup may produce wrong rows or fail. Three kinds of entries show this:
// the start of a row repair, a report that a follower could not apply the log, and the cancellation
// of imported transactions. The last argument is the newest commit time so far.
func (w *logWriter) recordRepair(ctx context.Context, e paxos.Entry, now time.Time) error {
	v := valueOf(e)
	round, ok := checkRound(v)
	applied, failed := replayFailed(v)
	if (!ok || !round.Repair) && !failed && !voids(v) {
		return nil
	}
	repair, pass := archive.Repair{Instance: e.Instance, Exact: now}, checkRun{round.Master, round.Pass}
	if applied != 0 {
		repair.Exact = lastApplied(w.log, applied, e.Instance, now)
	}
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

// lastExact estimates the last time at which a repaired table's rows were identical on all servers.
// It searches the log backward from the given position, where the repair begins, for two causes:
//
//   - An ALTER TABLE of the table. Rows typically begin to differ at such a statement.
//   - An earlier repair of the table. A member may have missed that repair, and then made a full
//     backup.
//
// The result is the time just before the earliest such ALTER TABLE, or just before the first
// transaction after the earliest such repair, whichever is earlier. If there is neither, the result
// is the given time.
//
// The search ends at the previous consistency check that found the whole table identical on all
// members. That check must have been completed, because the log entry for a single comparison does
// not show which members took part in it.
func lastExact(log journal.Log, notice paxos.Instance, table consistency.Table, now time.Time) time.Time {
	exact, firstRepair := now, notice
	// Each run (pass) of a consistency check is tracked separately, because the log entries of
	// several runs can be interleaved.
	complete, differed := map[checkRun]bool{}, map[checkRun]bool{}
	for i, size := notice, 0; i >= max(log.First(), 1) && size < maxRepairScan; i-- {
		e, err := log.Read(i)
		if err != nil {
			break // the entry has been trimmed
		}
		size += len(e.Data)
		v := valueOf(e)
		if at, ok := firstAlter(v, table); ok {
			exact = at.Add(-time.Microsecond)
		}
		if pass, ok := completedRun(v); ok {
			complete[pass] = true
		}
		round, ok := checkRound(v)
		if !ok || !slices.ContainsFunc(round.Chunks, func(p consistency.Chunk) bool { return p.Table == table }) {
			continue
		}
		if round.Repair {
			firstRepair = i
		}
		pass := checkRun{round.Master, round.Pass}
		begins := slices.ContainsFunc(round.Chunks, func(p consistency.Chunk) bool { return p.Table == table && beginsExactComparison(p) })
		if differed[pass] = differed[pass] || round.Repair || round.Confirm; begins && complete[pass] && !differed[pass] {
			break
		}
	}
	if at := lastApplied(log, firstRepair, notice, now); at.Before(exact) {
		return at
	}
	return exact
}

// beginsExactComparison reports whether a chunk (a range of rows that a consistency check compares)
// starts at the beginning of its table, and uses a checksum that detects every kind of difference.
// CRC-32 does not qualify.
func beginsExactComparison(c consistency.Chunk) bool {
	return c.After == nil && c.Checksum != table.ChecksumCRC32
}

// completedRun reports whether v is the cluster event for the end of a consistency check that has
// compared the rows on all members. The event states this in Audit.AllRows. Earlier releases do not
// set that field, so an event with an empty Reason also counts.
func completedRun(v entry.Value) (checkRun, bool) {
	if v.Kind != entry.Event {
		return checkRun{}, false
	}
	e, err := events.Decode(v.Events, 0)
	if err != nil || e.Kind != events.Audited || e.Audit == nil || (!e.Audit.AllRows && e.Reason != "") {
		return checkRun{}, false
	}
	return checkRun{e.Node, e.Audit.Round}, true
}

// lastApplied returns the last point in time that a follower is known to have reached before it
// failed to apply the log. It takes two log positions: the last entry that the follower applied,
// and the entry that reports the failure. The result is the time just before the first transaction
// between these positions, or the given time if there is no such transaction. Entries that have
// been trimmed from the log are skipped.
func lastApplied(log journal.Log, applied, notice paxos.Instance, now time.Time) time.Time {
	for i := max(applied+1, log.First()); i < notice; i++ {
		e, err := log.Read(i)
		if err != nil {
			continue // the entry has been trimmed meanwhile
		}
		if v := valueOf(e); v.Kind == entry.Transactions || (v.Kind == entry.Chunk && v.Offset == 0) {
			if at, err := archive.CommitTime(bytes.NewReader(v.Events)); err == nil {
				return at.Add(-time.Microsecond)
			}
		}
	}
	return now
}

// valueOf decodes the value in a log entry. It returns the zero Value if the entry holds no value.
func valueOf(e paxos.Entry) entry.Value {
	if v, err := entry.Decode(e.Data); e.Kind == paxos.Normal && err == nil {
		return v
	}
	return entry.Value{}
}

// replayFailed reports whether v is a cluster event (see package events) saying that a follower was
// rebuilt because it could not apply the log. A restore from an earlier full backup may fail at the
// same transaction as that follower. The first result is the log position through which the
// follower had applied everything, or 0 if that position is unknown.
func replayFailed(v entry.Value) (applied paxos.Instance, failed bool) {
	if v.Kind != entry.Event {
		return 0, false
	}
	e, err := events.Decode(v.Events, 0)
	return e.Applied, err == nil && e.Kind == events.Rebuilt && e.Cause == events.CauseDiverged
}

// voids reports whether v is a change of the setting journal.VoidKey. Such a change cancels
// transactions that an import has already written to the log. A restore from an earlier full backup
// replays the log in order, so it may apply those transactions before it learns that they were
// canceled.
func voids(v entry.Value) bool {
	if v.Kind != entry.Settings {
		return false
	}
	c, err := entry.DecodeChange(v.Events)
	return err == nil && c.Set[string(journal.VoidKey)] != ""
}

func checkRound(v entry.Value) (consistency.Round, bool) {
	if v.Kind != entry.Audit {
		return consistency.Round{}, false
	}
	round, err := consistency.DecodeRound(v.Events)
	return round, err == nil
}

// firstAlter finds the first transaction in v that may alter the table, and returns its commit
// time.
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
	return d.Verb == ddl.Alter && (d.Unknown || (d.Kind == ddl.Table && slices.ContainsFunc(d.Tables(), matches)))
}
