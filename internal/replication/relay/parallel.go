package relay

import "github.com/phxsql/phxsql/internal/mysql/binlog"

// maxPacked is the maximum size, in bytes, of a transaction whose events are packed together to
// reduce the replica's per-event overhead. Packing a larger transaction gains little, because
// applying its contents costs more than that overhead.
const maxPacked = 32 << 10

// writeTxn writes the first events of a transaction, starting with its GTID event.
//
// While all workers of a replica are busy, its coordinator spins on sched_yield until a worker is
// free (Mts_submode_logical_clock::get_least_occupied_worker). This takes half of the CPU time of a
// loaded replica. If a transaction depends on an uncommitted transaction, the coordinator sleeps
// instead. writeTxn therefore makes each transaction depend on the transaction that is
// SourceOptions.Workers positions earlier, so that a worker is free whenever the coordinator wakes
// up.
//
// A transaction that scans a table without a key runs alone. Otherwise it could deadlock with other
// workers. MySQL ignores a deadlock error within a scan, so the transaction would be rolled back
// but not retried.
//
// A small transaction is packed, which saves a tenth of the replica's CPU time.
func (d *dump) writeTxn(events []byte) error {
	if err := d.writeGathered(); err != nil {
		return err
	}
	d.limitWorkers()
	next := d.clock.Next
	if d.serial.MustRunAlone(binlog.AfterGTID(events)) {
		next = d.clock.NextAlone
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
