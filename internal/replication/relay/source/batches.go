package source

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/batch"
	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/replication/entry"
)

const (
	// gatherTime is how long a Source under heavy load waits for more transactions, which it then
	// merges into one batch for the replica.
	gatherTime = 50 * time.Millisecond
	// maxGatherTime is how long transactions may accumulate for a batch while the CPUs are
	// saturated. It exceeds gatherTime because larger batches need less CPU time per transaction.
	maxGatherTime = 4 * gatherTime
	// saturationMemory is the number of checks for which the CPUs count as saturated after a check
	// has found them so. A check sees only an instant, and even a busy machine has short run queues
	// at times.
	saturationMemory = 3
	// idleSpacing and idleBurst are the parameters of a leaky bucket that detects heavy load. The
	// bucket drains one transaction per idleSpacing. The load is heavy while the bucket holds at
	// least idleBurst transactions.
	idleSpacing = 5 * time.Millisecond
	idleBurst   = 64
	// maxHold is how long transactions are gathered while the applier has not finished the earlier ones.
	maxHold = 10 * time.Second
	// renewAfter is the number of batches after which replication is restarted on the replica. Each
	// batch leaves a gap in the replica's Retrieved_Gtid_Set, and the restart clears that set.
	renewAfter = 2000
)

// Batches maintains the gtid_executed of a replica that applies transactions in batches. A batch is
// several transactions merged into one, for which the replica records only one GTID. Batches adds
// the other GTIDs; see applier.Batches.
type Batches interface {
	Ledger() *batch.Ledger
	// Attach begins a stream of batches for a replica. The parameter announced is the GTID set from
	// the replica's dump request. That set can be incomplete, because the replica records only one
	// GTID for each batch that it has received or executed. Attach adds the other GTIDs of those
	// batches to the set.
	Attach(ctx context.Context, announced *gtid.Set) (batch.Stream, error)
	// ResetRetrievedSet waits until the replica has executed the given GTID set. It then restarts
	// replication to clear Retrieved_Gtid_Set, which gains a gap with each batch.
	ResetRetrievedSet(ctx context.Context, executed string) error
	// Run keeps the replica's gtid_executed complete, until ctx is done. The replica records only
	// one GTID for each batch of merged transactions, so Run adds the batch's other GTIDs.
	Run(ctx context.Context)
}

// batcher is the state with which a dump forms batches.
type batcher struct {
	stream batch.Stream
	window batch.Window
	since  time.Time // when the first transaction in the window was gathered
	sent   int       // batches since the last renewal
	// The field due implements a leaky bucket that measures the write load. It is the time at which
	// the bucket will be empty. Sending a transaction adds idleSpacing to this time.
	due time.Time
	// busyChecks is the number of upcoming checks at which the CPUs still count as saturated.
	busyChecks int
}

// errRenewed ends a dump after replication was restarted. The replica then reconnects.
var errRenewed = errors.New("replication was restarted to discard its relay logs")

// gather tries to merge a complete transaction into the batch that will be sent to the replica
// next. It reports whether it succeeded. If alone is set, that batch overlaps with no other.
func (d *dump) gather(events []byte, alone bool) bool {
	o, b := &d.s.o, &d.batcher
	if o.Batches == nil || d.cursor.InGap() || !o.BatchedApply() || !b.window.Add(events, alone, d.tables) {
		return false
	}
	if b.window.Len() == 1 {
		b.since = time.Now()
	}
	return true
}

// gatheredEnough reports whether the gathered transactions should be written before the dump reads on.
// Gathering can be slow if many definitions must be read, and the applier should not be idle meanwhile.
func (d *dump) gatheredEnough() bool {
	b := &d.batcher
	return b.window.Full() || (time.Since(b.since) > maxGatherTime && !d.s.o.Batches.Ledger().Applier().Behind)
}

// holdForApplier is called when the dump has reached the end of the log. If the applier is behind,
// sending the gathered transactions now would gain nothing, and they could never be merged with later
// ones. holdForApplier then waits a moment, and returns true to have the dump gather more.
func (d *dump) holdForApplier() (held bool, err error) {
	b := &d.batcher
	if b.window.Len() == 0 || time.Since(b.since) > maxHold || !d.mayAwaitApplier() {
		return false, nil
	}
	ledger := d.s.o.Batches.Ledger()
	urgent := ledger.WaiterArrived()
	if urgent == nil || !ledger.Applier().Behind {
		return false, nil
	}
	if err := errors.Join(d.out.flush(), d.heartbeatWhenDue()); err != nil {
		return false, err
	}
	select {
	case <-time.After(gatherTime):
	case <-urgent:
	case <-d.ctx.Done():
	}
	return true, d.ctx.Err()
}

// gatherMore pauses sending to the replica under heavy load, so that transactions accumulate and
// can be merged into one batch. The pause lasts for gatherTime, and is extended up to maxGatherTime
// while the CPUs are saturated. It ends as soon as another goroutine starts to wait for the replica
// to catch up.
func (d *dump) gatherMore() {
	b := &d.batcher
	if time.Until(b.due) < idleBurst*idleSpacing {
		return
	}
	urgent := d.s.o.Batches.Ledger().WaiterArrived()
	if urgent == nil {
		return
	}
	for range maxGatherTime / gatherTime {
		select {
		case <-time.After(gatherTime):
		case <-urgent:
			return
		case <-d.ctx.Done():
			return
		}
		switch {
		case d.s.o.Saturated != nil && d.s.o.Saturated():
			b.busyChecks = saturationMemory
		case b.busyChecks == 0:
			return
		default:
			b.busyChecks--
		}
	}
}

// flush sends the transactions collected for a batch, and all buffered events, to the replica.
func (d *dump) flush() error {
	if err := d.writeGathered(); err != nil {
		return err
	}
	return d.out.flush()
}

func (d *dump) writeGathered() error {
	b := &d.batcher
	if b.window.Len() == 0 {
		return nil
	}
	const most = idleBurst*idleSpacing + 2*maxGatherTime
	b.due = time.Now().Add(min(most, max(0, time.Until(b.due))+time.Duration(b.window.Len())*idleSpacing))
	d.noteSent(b.window.Last(), b.since)
	return b.window.Flush(&d.clock, d.applier(), &d.tables.cache, batchOutput{d})
}

// noteSent tells the ledger that the transactions through g have been ready since the given time.
func (d *dump) noteSent(g gtid.GTID, ready time.Time) {
	if d.s.o.Batches != nil {
		d.s.o.Batches.Ledger().Sent(d.batcher.stream, g, ready)
	}
}

// applier returns the state of the replica's applier, and limits the clock to its workers.
//
// While all workers are busy, the replica's coordinator thread spins on sched_yield
// (Mts_submode_logical_clock::get_least_occupied_worker), which takes half of the CPU time of a loaded
// replica. It sleeps, however, while it waits for a transaction's dependency. With N workers, the clock
// therefore makes each transaction depend on the Nth one before it.
func (d *dump) applier() (a batch.Applier) {
	if d.s.o.Batches != nil {
		a = d.s.o.Batches.Ledger().Applier()
	}
	if d.s.o.Workers != nil {
		a.Workers, a.DiskBound = d.s.o.Workers()
	}
	d.clock.Workers = int64(a.Workers)
	return a
}

// batchOutput implements batch.Output.
type batchOutput struct{ *dump }

// Reserve records a new batch in the ledger (batch.Ledger), which tracks the GTIDs of the batches
// in progress. It returns the batch's slot in the ledger. Reserve waits while too many batches are
// in progress, or while batching is paused. It returns false if batching is suspended, or if the
// dump must not wait; the transactions must then be sent one by one.
func (d batchOutput) Reserve(label gtid.GTID, all *gtid.Set) (slot int, ok bool, err error) {
	for ledger := d.s.o.Batches.Ledger(); ; {
		changed := ledger.Changed()
		switch slot, err = ledger.Reserve(d.batcher.stream, label, all); {
		case err == nil:
			if n := all.Count(); n > 1 { // a batch of one transaction leaves no gap in the replica's GTID sets
				d.batcher.sent++
				d.s.batches.Add(1)
				d.s.batched.Add(n)
			}
			return slot, true, nil
		case errors.Is(err, batch.ErrSuspended), !d.mayAwaitApplier():
			return 0, false, nil
		}
		if err := d.idleUntil(changed); err != nil {
			return 0, false, err
		}
	}
}

// awaitStoredGTIDs holds back a statement that may lock mysql.gtid_executed, until the GTIDs of all earlier
// batches are stored. Storing them while the statement runs can deadlock the server. Later batches cannot
// commit before the statement. A concurrent ALTER TABLE that blocks the applier meanwhile is rolled back.
func (d *dump) awaitStoredGTIDs(t *transaction) error {
	if d.s.o.Batches == nil || !t.statement {
		return nil
	}
	if text, ok := queryevent.SQL(binlog.AfterGTID(t.events)); !ok || !queryevent.MayLockGTIDTable(text) {
		return nil
	}
	ledger := d.s.o.Batches.Ledger()
	defer ledger.AddWaiter()()
	for changed := ledger.Changed(); ledger.Pending() > 0; changed = ledger.Changed() {
		if err := d.idleUntil(changed); err != nil {
			return err
		}
	}
	return nil
}

// mayAwaitApplier reports whether the dump may wait until the replica has applied what it was sent.
// It may not during a concurrent ALTER TABLE, because that statement can block the applier until
// later log entries arrive.
func (d *dump) mayAwaitApplier() bool { return d.s.o.Alters == nil || !d.s.o.Alters.Active() }

func (d batchOutput) Write(gtidEvent, rest []byte) error {
	if !d.pack(gtidEvent, rest) {
		return fmt.Errorf("pack a transaction: %w", entry.ErrMalformed)
	}
	d.lastSent = time.Now()
	return d.out.write(d.packed)
}

// renewWhenDue restarts replication after every renewAfter batches. It is called between two log
// entries. The restart is postponed while a concurrent ALTER TABLE may be blocking the applier.
func (d *dump) renewWhenDue() error {
	if d.batcher.sent < d.s.renewAfter || (!d.mayAwaitApplier() && d.s.o.Batches.Ledger().Applier().Behind) {
		return nil
	}
	d.batcher.sent = 0
	d.s.handover.Store(&handover{sent: d.sent.Clone(), cache: d.tables.cache.Clone()})
	failed, err := d.withHeartbeats(d.s.o.Batches.ResetRetrievedSet)
	switch {
	case failed == nil:
		return errRenewed
	case err == nil: // the restart failed, for example because a client holds the backup lock
		d.s.logger.Warn("replication_not_renewed", telemetry.KeyError, failed)
	}
	return err
}
