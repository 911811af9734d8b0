package relay

import "github.com/phxsql/phxsql/internal/mysql/binlog"

// maxPacked limits the size of a transaction that is packed, in bytes: in a larger one its events
// cost less than what is in them.
const maxPacked = 32 << 10

// writeTxn writes the first events of a transaction, which begin with its GTID event.
//
// While all workers of a replica are busy, its coordinator calls sched_yield in a loop until
// one is free (Mts_submode_logical_clock::get_least_occupied_worker): half of the processor
// time of a replica under load. For a transaction that depends on one which is not committed
// it sleeps instead. So each depends on the one that is as many places before it as
// SourceOptions.Workers says: whenever the coordinator goes on, a worker is free.
//
// A transaction that scans a table without a key runs alone. Its locks would deadlock with those of other
// workers, and MySQL ignores that error within a scan: the transaction is then rolled back, but not repeated.
//
// A small transaction is packed, which saves the replica a tenth of its processor time.
func (d *dump) writeTxn(events []byte) error {
	if err := d.writeGathered(); err != nil {
		return err
	}
	d.limitWorkers()
	next := d.clock.Next
	if d.serial.MustRunAlone(afterGTID(events)) {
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

// afterGTID returns what follows the first event, or nil if that is incomplete.
func afterGTID(events []byte) []byte {
	h, err := binlog.ParseHeader(events)
	if err != nil || int(h.Size) > len(events) {
		return nil
	}
	return events[h.Size:]
}
