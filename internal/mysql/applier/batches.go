package applier

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/batch"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

const (
	// storeEvery is the interval at which Batches.Run adds the GTIDs of committed batches to
	// gtid_executed. Run adds them sooner if a caller is waiting for these GTIDs.
	storeEvery = 250 * time.Millisecond
	// stalledAfter is the time without a committed batch after which the applier is checked for
	// deadlocks and errors. It is shorter than the one second that a worker sleeps after a
	// deadlock.
	stalledAfter = 250 * time.Millisecond
	// settledFor is how long transactions are applied without batching after Batches.Settle
	// returns. Batches leave temporary gaps in gtid_executed. This pause gives a client time to
	// read that variable before new gaps appear.
	settledFor = 250 * time.Millisecond
)

// Batches maintains gtid_executed on a replica that applies many transactions as one batch. A batch
// commits under one GTID, so the GTIDs of its other transactions must be added afterward; see
// package batch.
type Batches struct {
	life    *sqladmin.Lifecycle
	evicted *atomic.Bool // see Controls.evicted
	replica *Replica
	storing sync.Mutex
	retries uint64 // the applier's count of retried transactions; used only by Run
	// lockWaits is the server's count of row lock waits when replication was last restarted after an error.
	lockWaits atomic.Uint64
}

// Ledger returns the record of pending batches, whose GTIDs are not all in gtid_executed yet.
func (b *Batches) Ledger() *batch.Ledger { return b.replica.Ledger() }

// Attach registers a new connection of the replica to its source, and keeps the source from sending
// transactions twice. The parameter announced is the GTID set from the replica's
// COM_BINLOG_DUMP_GTID. For each batch that the replica has executed or received, that set may have
// only the GTID of the last transaction. Attach adds the GTIDs of the batch's other transactions to
// the set.
func (b *Batches) Attach(ctx context.Context, announced *gtid.Set) (batch.Stream, error) {
	// The announced set may be outdated, because the agent may have added GTIDs to gtid_executed
	// since the replica sent the set. Read gtid_executed again, and block further additions
	// meanwhile.
	b.storing.Lock()
	defer b.storing.Unlock()
	executed, _, err := b.replica.ExecutedInBatches(ctx)
	if err != nil {
		return 0, err
	}
	announced.Union(executed)
	return b.Ledger().Attach(announced), nil
}

// store adds the transactions of all committed batches to gtid_executed.
func (b *Batches) store(ctx context.Context) error {
	b.storing.Lock()
	defer b.storing.Unlock()
	if !b.Ledger().Unconfirmed() && !b.Ledger().Failed() {
		return nil
	}
	executed, missing, err := b.replica.ExecutedInBatches(ctx)
	if err == nil && !missing.Empty() {
		err = b.addGTIDs(ctx, missing)
	}
	if err == nil {
		b.Ledger().Stored(executed)
	}
	return err
}

// Run adds the GTIDs of committed batches to gtid_executed, measures the applier's delay, and
// recovers from deadlocks and failed batches, until ctx ends.
func (b *Batches) Run(ctx context.Context) {
	ledger := b.Ledger()
	for ctx.Err() == nil {
		changed := ledger.Changed()
		if !ledger.Unconfirmed() && !ledger.Failed() {
			await(ctx, changed, nil)
			continue
		}
		err := b.step(ctx)
		if err != nil {
			b.replica.Logger().Debug("GTIDs of batches not stored", telemetry.KeyError, err)
		}
		pause := time.After(storeEvery)
		if err != nil || (ledger.Pending() == 0 && ledger.Failed()) {
			await(ctx, nil, pause)
		} else {
			for changed = ledger.Changed(); !ledger.ShouldStoreNow() && await(ctx, changed, pause); {
				changed = ledger.Changed()
			}
		}
	}
}

// await waits until c is closed, the timer fires or ctx ends. It reports whether c was closed.
func await(ctx context.Context, c <-chan struct{}, timer <-chan time.Time) bool {
	select {
	case <-c:
		return true
	case <-timer:
	case <-ctx.Done():
	}
	return false
}

func (b *Batches) step(ctx context.Context) error {
	var late bool
	if label, ok := b.Ledger().Next(); ok {
		wait, cancel := context.WithTimeout(ctx, sqladmin.QueryTimeout)
		defer cancel()
		var err error
		if late, err = b.replica.waitOnce(wait, label.String(), stalledAfter); err != nil {
			return err
		}
		if !late {
			b.Ledger().Committed(label) // if nothing else is in progress, store need not read gtid_executed
		}
	}
	if err := b.store(ctx); err != nil || !late {
		return err
	}
	return b.recoverApplier(ctx)
}

// ResetRetrievedSet empties the replica's Retrieved_Gtid_Set, which grows by one interval for each
// batch of transactions. Only a restart of replication can empty that set. ResetRetrievedSet waits
// until the server has executed the given GTID set, and then restarts replication.
func (b *Batches) ResetRetrievedSet(ctx context.Context, executed string) error {
	stream := b.Ledger().Stream()
	for late := true; late && b.Ledger().Stream() == stream; {
		var err error
		if late, err = b.replica.waitFor(ctx, executed); err != nil {
			return err
		}
	}
	wanted := func(st ReplicaStatus) bool { return st.IO && st.SQL && b.Ledger().Stream() == stream }
	return b.replica.suspend(ctx, suspension{threads: allThreads, wanted: wanted, work: b.replica.discardRelayLogs})
}

// Settle closes the temporary gaps that batches leave in gtid_executed, before a client queries
// that variable. It briefly suspends batching, and waits for the batches in progress. It stops
// waiting if the applier is blocked, for example by the client's global read lock.
func (b *Batches) Settle(ctx context.Context) error {
	ledger := b.Ledger()
	resume := ledger.Pause()
	defer func() { time.AfterFunc(settledFor, resume) }()
	defer ledger.AddWaiter()()
	for left := ledger.Pending(); left > 0; left = ledger.Pending() {
		stalled := time.After(stalledAfter)
		for changed := ledger.Changed(); ledger.Pending() >= left; changed = ledger.Changed() {
			if !await(ctx, changed, stalled) {
				return b.store(ctx)
			}
		}
	}
	return nil
}

// gtidMessageRules is the value for dragnet.log_error_filter_rules. It drops the two messages that
// the server writes to its error log for each change of gtid_purged.
const gtidMessageRules = "IF err_code == 10916 THEN drop. IF err_code == 10917 THEN drop."

// SilenceGTIDMessages keeps the messages about changes of gtid_purged out of the error log. These
// are system messages, which only the filter log_filter_dragnet can remove. If an operator has
// already enabled that filter, its rules are left unchanged.
func (b *Batches) SilenceGTIDMessages(ctx context.Context) {
	const filter = "log_filter_dragnet"
	var services string
	err := b.replica.QueryRow(ctx, "read log_error_services", "SELECT @@GLOBAL.log_error_services", &services)
	if err == nil && !strings.Contains(services, filter) {
		separator := "; "
		if strings.Contains(services, ",") {
			separator = ", "
		}
		if err = b.replica.Exec(ctx, "load "+filter, "SET GLOBAL log_error_services = ?", filter+separator+services); err == nil {
			err = b.replica.Exec(ctx, "set its rules", "SET GLOBAL dragnet.log_error_filter_rules = ?", gtidMessageRules)
		}
	}
	if err != nil {
		b.replica.Logger().Warn("the error log will list the GTIDs of batches", telemetry.KeyError, err)
	}
}
