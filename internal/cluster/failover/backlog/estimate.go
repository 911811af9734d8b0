package backlog

import (
	"math"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
)

// fewTransactions is the size up to which a backlog of small transactions is negligible, even if no
// apply rate has been measured.
const fewTransactions = 100

// minMeasured is the minimum number of applied transactions needed to calculate a rate.
const minMeasured = 3

// observation is one measurement of the server's backlog.
type observation struct {
	at       time.Time
	executed uint64 // the number of transactions that the server has executed
	pending  uint64
	// current is the transaction that the applier is executing, or nil. The fields completed and
	// total hold the progress that the server reports for that transaction.
	current          *transaction
	completed, total uint64
	began            time.Time      // start time of the current transaction, if it started before the master committed it, like a concurrent ALTER TABLE
	queued           []*transaction // the pending long transactions other than the current transaction
	scanned          bool           // true if the whole log was scanned, so that the list of queued transactions is complete
	lock             string         // what the applier waits for, if anything
	lockDelay        api.Estimate   // how long a promotion would wait for that lock
}

// estimator turns consecutive observations into estimates. It does no I/O.
type estimator struct {
	small     meter
	smallRate float64 // small transactions applied per second; remembered for use with later backlogs

	current gtid.GTID
	since   time.Time // when the current transaction was first seen running
	work    meter
}

// idle records that there is no backlog, and resets the running measurements. The applier's speed
// cannot be measured without a backlog, because the applier then only keeps pace with the master's
// writes.
func (e *estimator) idle() { *e = estimator{smallRate: e.smallRate} }

func (e *estimator) estimate(o observation) *api.Backlog {
	rate, live := e.measureRate(o)
	b := &api.Backlog{Cause: api.CauseTransactions, Transactions: o.pending, Rate: rate}
	var op api.Operation
	var left api.Estimate
	if o.current != nil {
		op, left = e.follow(o)
		if live && !left.Complete { // do not estimate the current transaction separately: it is one of many slow transactions, which the measured rate covers
			b.Operation, o.current = &op, nil
		}
	}
	small := o.pending - min(o.pending, uint64(len(o.queued)))
	if o.current != nil && small > 0 {
		small--
	}
	b.Remaining.Complete = small <= fewTransactions
	if rate > 0 {
		b.Remaining = known(timeFor(small, rate))
	}
	// Report the slowest part of the backlog as the cause of the delay. If the current
	// transaction's duration cannot be estimated, treat that transaction as the slowest part.
	longest := b.Remaining.Seconds
	if o.current != nil {
		b.Remaining = sum(b.Remaining, left)
		if !left.Complete {
			left.Seconds = math.MaxInt64
		}
		if left.Seconds >= longest {
			b.Cause = o.current.cause
			b.Operation = &op
			longest = left.Seconds
		}
	}
	for _, t := range o.queued {
		b.Remaining = sum(b.Remaining, known(time.Duration(t.op.OnMaster)))
		if t.op.OnMaster > longest {
			b.Cause = t.cause
			b.Operation = new(t.op)
			longest = t.op.OnMaster
		}
	}
	b.Remaining.Complete = b.Remaining.Complete && o.scanned
	if o.lock != "" {
		b.Cause = api.CauseLock
		b.Lock = o.lock
		b.Remaining = sum(b.Remaining, o.lockDelay)
	}
	return b
}

// measureRate returns how many small transactions the applier executes per second. The second
// result is true if the applier is executing small transactions now. If it is false, the rate comes
// from an earlier backlog, or is zero.
func (e *estimator) measureRate(o observation) (rate float64, live bool) {
	if (o.current != nil && o.current.long) || o.lock != "" {
		e.small = meter{}
		return e.smallRate, false
	}
	e.small.note(o.executed, o.at)
	e.small.followSlowdown()
	if e.small.growth() < minMeasured {
		return e.smallRate, false
	}
	if o.current == nil && o.pending > fewTransactions {
		e.smallRate = e.small.rate()
	}
	return e.small.rate(), true
}

// follow returns the progress of the transaction that the applier is executing, and an estimate of
// its remaining time. The estimate is based on measured progress if possible, and otherwise on how
// long the transaction took on the master.
func (e *estimator) follow(o observation) (api.Operation, api.Estimate) {
	if e.current != o.current.gtid || (o.lock != "" && o.completed == 0) {
		e.current = o.current.gtid
		e.since = o.at
		e.work = meter{}
	}
	if !o.began.IsZero() {
		e.since = o.began
	}
	op, elapsed := o.current.op, o.at.Sub(e.since)
	op.Elapsed, op.Progress = api.Seconds(elapsed), progress(o.completed, o.total)
	if op.Progress != nil && o.completed == o.total && o.lock != "" {
		return op, known(0) // the work is done, and only the lock delays the commit
	}
	if op.Progress != nil {
		e.work.note(o.completed, o.at)
		if rate := e.work.rate(); rate > 0 {
			return op, known(timeFor(o.total-o.completed, rate))
		}
	}
	if left := time.Duration(op.OnMaster) - elapsed; left > period/2 {
		if op.Progress != nil {
			left = time.Duration(float64(op.OnMaster) * (1 - *op.Progress))
		}
		return op, known(left)
	}
	// The remaining time is unknown. The exception is a short transaction that has done nothing but
	// wait for a lock: its remaining time counts as zero.
	return op, api.Estimate{Complete: o.lock != "" && elapsed == 0}
}

// progress returns the completed fraction. It returns nil if work has not begun or has exceeded its
// estimated total.
func progress(completed, total uint64) *float64 {
	if completed == 0 || completed > total {
		return nil
	}
	return new(float64(completed) / float64(total))
}

func known(d time.Duration) api.Estimate {
	return api.Estimate{Seconds: api.Seconds(d), Complete: true}
}

func sum(a, b api.Estimate) api.Estimate {
	return api.Estimate{Seconds: min(a.Seconds+b.Seconds, api.Seconds(maxEstimate)), Complete: a.Complete && b.Complete}
}
