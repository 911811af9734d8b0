package binlog

import "encoding/binary"

// Clock renumbers the logical clock (last_committed and sequence_number) of a stream of
// transactions. Replicas use these numbers to schedule parallel apply. A master restarts the
// numbers at 1 in each binary log file. A replica, however, receives consecutive binary logs as a
// single log, even if they come from different masters. Without renumbering, MySQL 8.4 would stop
// at a sequence number that does not increase (error 1755). Transactions from different logs would
// also appear independent of each other.
//
// If a transaction contains statement events, such as DDL, Clock also makes the replica apply that
// transaction serially. The master's logical clock can mark two statements as independent although
// both need the lock on the privilege cache. A GRANT and an ALTER EVENT, for example, can then
// deadlock on the replica, because the applier must also preserve the commit order. After such a
// deadlock, the applier stalls, or omits the retried statement from gtid_executed.
type Clock struct {
	// Workers limits how many transactions are applied concurrently. Each transaction waits until
	// all earlier transactions, except the last Workers-1, have committed. Zero means no limit.
	Workers int64

	server uint32 // server ID of the previous transaction
	last   int64  // the previous transaction's sequence number in the stream
	offset int64  // added to a sequence number of the current binary log to get its sequence number in the stream
	first  int64  // stream sequence number of the first transaction of the current binary log

	event   []byte // the last result of Write
	barrier int64  // the replica's sequence number of the last serially applied transaction
	merged  int64  // how many sequence numbers were eliminated by merging transactions into batches
	// recent holds the sequence numbers of the latest batches and transactions that were passed to
	// Write. Write needs them to renumber the last_committed of later transactions. Earlier entries
	// can be dropped, because the Workers limit already makes a new transaction wait for the
	// transactions that they describe.
	recent  [64]written
	written int
}

// written records the sequence number under which a transaction, or a batch of several
// transactions, was sent to the replica.
type written struct {
	first  int64 // stream sequence number of the first original transaction in the batch
	number int64 // the sequence number that the replica sees
}

// Order holds a transaction's last_committed and sequence_number, in a numbering that continues
// across binary log files. The zero value stands for a transaction without a logical clock, which a
// replica applies serially.
type Order struct {
	After    int64 // sequence number of the newest transaction that must commit before this one starts
	Sequence int64
}

// Offsets of the logical clock in the body of a classic GTID event.
const (
	lastCommittedAt = 26
	sequenceAt      = 34
)

// NextSerial is like Next, but makes the replica apply the transaction serially, while no other
// transaction is running.
func (c *Clock) NextSerial(events []byte) (gtid, rest []byte) { return c.next(events, true) }

// Next renumbers the next transaction in the stream, given the transaction's first events. It
// returns a renumbered copy of the GTID event, and the remaining events. The copy is valid until
// the next call. Next does not modify its input, because other readers share the input. If the GTID
// event is incomplete, gtid is nil and rest is the whole input.
func (c *Clock) Next(events []byte) (gtid, rest []byte) { return c.next(events, false) }

func (c *Clock) next(events []byte, serial bool) (gtid, rest []byte) {
	event, rest, err := Cut(events)
	if err != nil {
		return nil, events
	}
	return c.Write(event, serial, c.Read(event)), rest
}

// Read returns the sequence_number and last_committed of the next transaction, given its GTID
// event. It converts both to a numbering that continues across binary log files. The result must
// later be passed to Write.
func (c *Clock) Read(event []byte) Order {
	t, err := ParseGTID(event)
	if err != nil || t.SequenceNumber <= 0 {
		return Order{}
	}
	server := binary.LittleEndian.Uint32(event[5:])
	if c.last > 0 && (server != c.server || t.SequenceNumber+c.offset <= c.last) { // a new binary log begins
		c.offset, c.first = c.last+1-t.SequenceNumber, c.last+1
	}
	c.server, c.last = server, t.SequenceNumber+c.offset
	return Order{After: max(t.LastCommitted+c.offset, c.first-1, 0), Sequence: c.last}
}

// Write returns a copy of a GTID event with a new last_committed and sequence_number. The copy has
// the same size as the original, and is valid until the next call.
//
// The parameter contained holds the results of Read: one for a single transaction, or one for each
// of the consecutive transactions that are merged into a batch. A batch of n transactions uses only
// one sequence number, which would leave a gap of n-1 numbers. At a gap, a replica waits until all
// its workers have finished. Write therefore lowers the numbers of all later transactions to close
// the gap. If the parameter serial is true, the replica applies the transaction serially.
func (c *Clock) Write(event []byte, serial bool, contained ...Order) []byte {
	c.event = append(c.event[:0], event...)
	first, last := contained[0].Sequence, contained[len(contained)-1].Sequence
	if first == 0 {
		return c.event
	}
	c.merged += last - first
	number, after := last-c.merged, int64(0)
	for _, o := range contained {
		after = max(after, o.After)
	}
	after = max(c.numberOf(after, first, number), c.barrier)
	if c.Workers > 0 {
		after = max(after, number-c.Workers)
	}
	if serial || HasStatements(event) {
		after, c.barrier = number-1, number
	}
	c.recent[c.written%len(c.recent)] = written{first, number}
	c.written++
	setNumbers(c.event, after, number)
	return c.event
}

// numberOf translates a last_committed value from the numbering of Read, which has one number per
// original transaction, to the replica's numbering, which has one number per batch. The parameter
// sequence is the value to translate. The other parameters identify the batch or transaction that
// is being written: first is the number that Read gave to its first transaction, and number is its
// sequence number on the replica.
//
// If last_committed refers to a transaction in the same batch, the batch's dependencies on earlier
// transactions are unknown. The batch then waits for all earlier transactions.
func (c *Clock) numberOf(sequence, first, number int64) int64 {
	if c.merged == 0 {
		return sequence
	}
	if sequence >= first {
		return number - 1
	}
	for i := c.written - 1; i >= max(0, c.written-len(c.recent)); i-- {
		earlier := c.recent[i%len(c.recent)]
		number = earlier.number
		if sequence >= earlier.first {
			return number
		}
	}
	return number - 1
}

func setNumbers(event Event, after, sequence int64) {
	t, _ := ParseGTID(event)                                                          // cannot fail, because Clock.Read has already parsed the event
	if (after == t.LastCommitted && sequence == t.SequenceNumber) || !Verify(event) { // a corrupt event must keep its bad checksum
		return
	}
	le := binary.LittleEndian
	b := event.Body()
	if event.Type() == GTID {
		le.PutUint64(b[lastCommittedAt:], uint64(after))
		le.PutUint64(b[sequenceAt:], uint64(sequence))
	} else if !putTagged(b, after, sequence) {
		putTagged(b, 0, 0)
	}
	event.UpdateChecksum()
}

// HasStatements reports whether a valid GTID event has FLAG_MAY_HAVE_SBR set, which means that the
// transaction may contain statements and not only row events.
func HasStatements(event []byte) bool {
	flags := event[HeaderSize:]
	if Type(event[4]) == GTIDTagged {
		flags, _ = taggedField(flags, fieldFlags)
	}
	return len(flags) > 0 && flags[0]&mayHaveStatements != 0
}

// putTagged overwrites the logical clock of a tagged GTID event in place. It reports whether the
// new values fit into the existing variable-length fields.
func putTagged(b []byte, lastCommitted, sequence int64) bool {
	last, ok1 := taggedField(b, fieldLastCommitted)
	seq, ok2 := taggedField(b, fieldSequenceNumber)
	return ok1 && ok2 && putSigned(last, lastCommitted) && putSigned(seq, sequence)
}
