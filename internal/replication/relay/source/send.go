package source

import (
	"fmt"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/mysql/rowevent"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

const (
	// maxPacked is the size in bytes of the largest separate transaction that is packed. Packing wraps a
	// transaction's events in one Transaction_payload event, which saves a tenth of the replica's CPU
	// time. It gains little for a larger transaction, because applying the rows costs more.
	maxPacked = 32 << 10
	// purgeTime is how long the replica is assumed to keep the index records of deleted rows, at least.
	purgeTime = time.Minute
)

// preparations are the steps that ready the replica for a transaction, in order.
var preparations = []func(*dump, *transaction) error{
	(*dump).awaitStoredGTIDs,
	(*dump).prepareIndexes,
	(*dump).prepareVariables,
	(*dump).endPartialRevokes,
	(*dump).analyze,
}

// buildFilters connects the rewrites through which the events of a separate transaction stream. Each
// one writes to the one that was built before it.
func (d *dump) buildFilters() {
	d.sentinel.Out = d.out.write
	d.omitter = rowevent.NewColumnOmitter(d.sentinel.Write, d.tables.variableColumns)
	d.keyless = rowevent.NewKeylessRewriter(d.omitter.Write, d.s.o.ServerVersion())
}

// send is the path of every transaction of the log to the replica.
func (d *dump) send(t *transaction) error {
	if err := t.assemble(); err != nil {
		return err
	}
	original := t.events
	replace, err := d.prepare(t)
	if err == nil && replace {
		err = t.replaceWithEmpty()
	}
	if err != nil {
		return err
	}
	if err := d.deliver(t); err != nil {
		return err
	}
	d.noteDDL(t, original)
	return d.finishTxn(t.Txn)
}

// prepare readies the replica for a transaction. It reports whether the replica must get only the GTID:
// because the transaction is canceled, or because the replica has already executed it.
func (d *dump) prepare(t *transaction) (replace bool, err error) {
	if d.cursor.Voided(t.GTID) {
		return true, d.syncVoided()
	}
	if d.cursor.InGap() {
		if replace, err := d.shouldSendEmpty(t); err != nil || replace {
			return replace, err
		}
	}
	t.statement = t.isStatement()
	t.xa = !t.statement && queryevent.MayBeXA(t.events)
	if t.statement { // readers can block the following steps as they block the applier
		if err := d.flush(); err != nil {
			return false, err
		}
		d.noteSent(t.GTID, time.Now())
	}
	for _, step := range preparations {
		if err := step(d, t); err != nil {
			return false, err
		}
	}
	if replace, err := d.appliedEarly(t); err != nil || replace {
		return replace, err
	}
	return false, d.separateFromXA(t)
}

// syncVoided is called for a transaction that an import has canceled; see journal.VoidKey. It syncs the
// log, so that the cancellation survives a power failure. Otherwise the replica could receive some
// canceled transactions as empty ones before the failure, and the others with their original contents
// after the restart.
func (d *dump) syncVoided() error {
	if voided := journal.Voided(d.s.journal); voided != d.synced && d.s.o.SyncLog != nil {
		if err := d.s.o.SyncLog(d.ctx); err != nil {
			return err
		}
		d.synced = voided
	}
	return nil
}

// deliver adds a transaction to the next batch if possible, and otherwise writes it.
func (d *dump) deliver(t *transaction) error {
	events := d.rewriteCascades(t)
	expanded := expand(events)
	scans, alone := d.examine(t, expanded)
	if t.complete() && !scans && d.gather(expanded, alone) {
		if d.gatheredEnough() {
			return d.writeGathered()
		}
		return nil
	}
	if err := d.writeGathered(); err != nil {
		return err
	}
	d.noteSent(t.GTID, time.Now())
	guarded := scans && !t.statement && !t.xa && d.s.o.Batches != nil
	return d.writeSeparately(t, events, alone, guarded)
}

// rewriteCascades returns the events of a complete transaction with the corrections that a replica needs
// for logged cascades. An incomplete transaction is corrected while it is written.
func (d *dump) rewriteCascades(t *transaction) []byte {
	gtidEvent, rest, err := binlog.CutGTID(t.events)
	if err != nil || !t.complete() {
		return t.events // leave malformed events unchanged; writing them reports the error
	}
	others, ok := rowevent.RewriteCascades(rest)
	if !ok {
		return t.events
	}
	b, ok := binlog.AppendWithLength(nil, gtidEvent, len(others))
	if !ok {
		return t.events
	}
	return append(b, others...)
}

// expand returns the events of a transaction without compression, unless they are too large. The length
// in the GTID event is not adjusted.
func expand(events []byte) []byte {
	gtidEvent, rest, err := binlog.CutGTID(events)
	if err != nil {
		return events
	}
	if first, _, err := binlog.Cut(rest); err != nil || first.Type() != binlog.TransactionPayload {
		return events
	}
	return slices.Concat([]byte(gtidEvent), binlog.Uncompressed(rest))
}

// examine reports whether the replica may scan a table for a transaction, and whether the transaction
// must run alone because it could deadlock with other workers. MySQL ignores a deadlock within a scan.
func (d *dump) examine(t *transaction, events []byte) (scans, alone bool) {
	rest := binlog.AfterGTID(events)
	scans = !t.complete() || d.serial.MustRunSerially(rest)
	if time.Since(d.gapsAged) > purgeTime {
		d.gaps.Age()
		d.gapsAged = time.Now()
	}
	switch {
	case t.statement:
		return scans, scans
	case !t.complete():
		d.gaps.SkipTransaction()
		return scans, true
	}
	locksGaps := d.gaps.MayLockGaps(rest, d.tables)
	return scans, scans || locksGaps
}

// writeSeparately writes a transaction that is not part of a batch, given its rewritten first events.
// If guarded is set, the replica fails if it rolls back part of the transaction; see batch.Sentinel.
func (d *dump) writeSeparately(t *transaction, events []byte, alone, guarded bool) error {
	next := d.clock.Next
	if applier := d.applier(); alone || applier.Serial {
		next = d.clock.NextSerial
	}
	gtidEvent, rest := next(events)
	d.lastSent = time.Now()
	small := gtidEvent != nil && t.complete() && len(rest) <= maxPacked
	if small && !guarded && !d.keyless.MayRewrite(rest) && d.pack(gtidEvent, rest) {
		return d.out.write(d.packed)
	}
	if err := d.out.write(gtidEvent); err != nil {
		return err
	}
	d.sentinel.Arm(guarded)
	if t.complete() {
		return d.keyless.Write(rest)
	}
	var marker rowevent.DeleteMarker
	write := func(part []byte) error {
		part, _ = marker.Mark(part)
		return d.keyless.Write(part)
	}
	if err := write(rest); err != nil {
		return err
	}
	return t.eachRemaining(write)
}

func (d *dump) pack(gtidEvent, rest []byte) (ok bool) {
	d.packed, ok = binlog.Pack(d.packed[:0], gtidEvent, rest)
	return ok
}

// noteDDL must be called after a transaction has been delivered, with its original first events. A
// statement that was replaced has still changed its table, if the replica has applied it early.
func (d *dump) noteDDL(t *transaction, events []byte) {
	if t.statement {
		d.tables.noteStatement(t.GTID, events)
	}
	if t.statement || t.xa {
		through := d.sent.Clone()
		through.Add(t.GTID)
		d.s.sentThroughDDL.Store(through)
	}
}

// finishTxn records that a transaction has been sent, and rotates the file if necessary.
func (d *dump) finishTxn(t *entry.Txn) error {
	if d.out.midEvent() || d.keyless.Inside() {
		return fmt.Errorf("transaction %v ends within an event: %w", t.GTID, entry.ErrMalformed)
	}
	d.sent.Add(t.GTID)
	d.s.txns.Add(1)
	d.s.bytes.Add(t.Size)
	if d.out.pos > maxFilePos {
		return d.rotate()
	}
	return nil
}
