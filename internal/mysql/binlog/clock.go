package binlog

import "encoding/binary"

// Clock renumbers the logical clock (last_committed and sequence_number) of a stream of
// transactions, which replicas use to schedule parallel apply. A master restarts at 1 in each
// binary log, but a replica treats consecutive logs, of one master or several, as a single log.
// Without renumbering, MySQL 8.4 stops at a sequence number that does not increase (error 1755),
// and transactions from different logs appear independent of each other.
//
// A transaction with statements, such as DDL, is applied serially. The master's clock ignores the
// lock on the privilege cache: GRANT can deadlock with ALTER EVENT over the commit order, and the
// applier then stalls, or omits the retried statement from gtid_executed.
type Clock struct {
	// Workers limits how many transactions are applied concurrently: each one waits until all
	// earlier ones except the last Workers-1 have committed. Zero means no limit.
	Workers int64

	server uint32 // server ID of the previous transaction
	last   int64  // its sequence number in the stream
	offset int64  // added to the sequence numbers of its binary log
	first  int64  // the first stream sequence number of that log

	event   []byte // the last result of Write
	barrier int64  // the replica's sequence number of the last serially applied transaction
	merged  int64  // sequence numbers saved by merging transactions into batches
	// recent has the latest transactions that were written. Workers covers any dependency on an older one.
	recent  [64]written
	written int
}

// written is a transaction as the replica receives it.
type written struct {
	first  int64 // the number in the stream of the first transaction that it contains
	number int64 // its number for the replica
}

// Order is the position of a transaction in the stream. The zero value stands for a transaction
// without a logical clock, which a replica applies serially.
type Order struct {
	After    int64 // the newest transaction that must be committed before it starts
	Sequence int64
}

// Offsets of the logical clock in the body of a classic GTID event.
const (
	lastCommittedAt = 26
	sequenceAt      = 34
)

// NextAlone is like Next, for a transaction that must not overlap with any other.
func (c *Clock) NextAlone(events []byte) (gtid, rest []byte) { return c.next(events, true) }

// Next takes the leading events of the next transaction in the stream. It returns a renumbered copy
// of the GTID event, valid until the next call, and the remaining events. It does not modify
// events, which has other readers. If the GTID event is incomplete, all input is returned as rest.
func (c *Clock) Next(events []byte) (gtid, rest []byte) { return c.next(events, false) }

func (c *Clock) next(events []byte, alone bool) (gtid, rest []byte) {
	event, rest, err := Cut(events)
	if err != nil {
		return nil, events
	}
	return c.Write(event, alone, c.Read(event)), rest
}

// Read takes the GTID event of the next transaction in the stream. Its result must later be passed to Write.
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

// Write returns a copy of a GTID event, valid until the next call, renumbered as one transaction
// that contains the given consecutive ones. The size is unchanged. A replica waits for all its
// workers at a gap in the sequence numbers, so later transactions are renumbered to close the gap.
func (c *Clock) Write(event []byte, alone bool, contained ...Order) []byte {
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
	if alone || HasStatements(event) {
		after, c.barrier = number-1, number
	}
	c.recent[c.written%len(c.recent)] = written{first, number}
	c.written++
	setNumbers(c.event, after, number)
	return c.event
}

// numberOf translates a dependency of the transaction being written, which starts at first and is
// assigned number. A dependency inside that transaction may hide one on any earlier transaction.
func (c *Clock) numberOf(sequence, first, number int64) int64 {
	if c.merged == 0 {
		return sequence
	}
	if sequence >= first {
		return number - 1
	}
	for i := c.written - 1; i >= max(0, c.written-len(c.recent)); i-- {
		earlier := c.recent[i%len(c.recent)]
		if number = earlier.number; sequence >= earlier.first {
			return number
		}
	}
	return number - 1
}

func setNumbers(event Event, after, sequence int64) {
	t, _ := ParseGTID(event)                                                        // Read has parsed it
	if after == t.LastCommitted && sequence == t.SequenceNumber || !Verify(event) { // a corrupt event must keep its bad checksum
		return
	}
	le := binary.LittleEndian
	if b := event.Body(); event.Type() == GTID {
		le.PutUint64(b[lastCommittedAt:], uint64(after))
		le.PutUint64(b[sequenceAt:], uint64(sequence))
	} else if !putTagged(b, after, sequence) {
		putTagged(b, 0, 0)
	}
	event.UpdateChecksum()
}

// HasStatements reports whether a valid GTID event has FLAG_MAY_HAVE_SBR set.
func HasStatements(event []byte) bool {
	flags := event[HeaderSize:]
	if Type(event[4]) == GTIDTagged {
		flags, _ = taggedField(flags, fieldFlags)
	}
	return len(flags) > 0 && flags[0]&mayHaveStatements != 0
}

// putTagged overwrites the logical clock of a tagged GTID event, and reports whether the values
// fit.
func putTagged(b []byte, lastCommitted, sequence int64) bool {
	last, ok1 := taggedField(b, fieldLastCommitted)
	seq, ok2 := taggedField(b, fieldSequenceNumber)
	return ok1 && ok2 && putSigned(last, lastCommitted) && putSigned(seq, sequence)
}
