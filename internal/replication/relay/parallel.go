package relay

import "github.com/phxsql/phxsql/internal/mysql/binlog"

// maxPacked is the size in bytes of the largest transaction that is packed. Packing wraps a
// transaction's events in one Transaction_payload event, to reduce the replica's overhead per
// event. It gains little for a larger transaction, because applying the rows costs more than that
// overhead.
const maxPacked = 32 << 10

// writeTxn writes the first events of a transaction, starting with its GTID event. writeTxn adjusts
// the transaction in three ways.
//
// First, it keeps the replica's coordinator thread from spinning. While all workers are busy, the
// coordinator spins on sched_yield (Mts_submode_logical_clock::get_least_occupied_worker), which
// takes half of the CPU time of a loaded replica. The coordinator sleeps, however, while it waits
// for a transaction's dependency (last_committed). With N workers (SourceOptions.Workers), writeTxn
// therefore makes each transaction depend on the Nth transaction before it. A worker is then free
// when the coordinator wakes up.
//
// Second, it makes a transaction run alone if the transaction scans a table without a key. The scan
// could otherwise deadlock with other workers. MySQL ignores a deadlock error within a scan, so the
// transaction would be rolled back but not retried.
//
// Third, it wraps the events of a small transaction in one Transaction_payload event (see
// maxPacked), which saves a tenth of the replica's CPU time.
func (d *dump) writeTxn(events []byte) error {
	if err := d.writeGathered(); err != nil {
		return err
	}
	d.limitWorkers()
	next := d.clock.Next
	if d.serial.MustRunSerially(binlog.AfterGTID(events)) {
		next = d.clock.NextSerial
	}
	gtid, rest := next(events)
	if gtid != nil && len(rest) <= maxPacked && !d.keyless.MayRewrite(rest) && d.pack(gtid, rest) {
		return d.out.write(d.packed)
	}
	if err := d.out.write(gtid); err != nil {
		return err
	}
	return d.keyless.Write(rest)
}

func (d *dump) pack(gtidEvent, rest []byte) (ok bool) {
	d.packed, ok = binlog.Pack(d.packed[:0], gtidEvent, rest)
	return ok
}

func (d *dump) limitWorkers() (diskBound bool) {
	if d.s.o.Workers != nil {
		var n int
		n, diskBound = d.s.o.Workers()
		d.clock.Workers = int64(n)
	}
	return diskBound
}
