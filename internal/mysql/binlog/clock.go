package binlog

import (
	"encoding/binary"
	"hash/crc32"
)

// Clock gives the transactions of one stream the numbers that replicas decide by which of them they execute at
// the same time. A master counts from 1 in each of its binary logs. Where the logs of several masters, or of one,
// follow each other, a replica takes them for one: MySQL 8.4 stops at a number that is not above the one before
// (error 1755), and two transactions of different logs seem to be independent of each other.
//
// A transaction with statements, such as DDL, is applied alone. The master's numbers ignore the lock on
// the privilege cache: GRANT can deadlock with ALTER EVENT over the commit order, and the applier then
// stalls, or omits the repeated statement from gtid_executed.
type Clock struct {
	// Workers is how many transactions may be executed at a time: each waits until all but the newest Workers-1
	// before it are committed. Zero is no limit.
	Workers int64

	server uint32 // that has written the transaction before
	last   int64  // its number in the stream
	raised int64  // what the numbers of its log are raised by
	first  int64  // the first number of that log

	event   []byte // that Write has returned
	barrier int64  // the replica's number of the last transaction that runs alone
	merged  int64  // how many numbers batches have saved
	// recent has the latest transactions that were written. Workers covers any dependency on an older one.
	recent  [64]written
	written int
}

// written is a transaction as the replica gets it.
type written struct {
	first  int64 // the number in the stream of the first transaction that it contains
	number int64 // its number for the replica
}

// Order is the place of a transaction in the stream. The zero value is that of a transaction without
// numbers, which a replica executes alone.
type Order struct {
	After    int64 // the newest transaction that must be committed before it starts
	Sequence int64
}

// Where the body of a classic GTID event has the numbers.
const (
	lastCommittedAt = 26
	sequenceAt      = 34
)

// NextAlone is like Next, for a transaction that must not overlap with any other.
func (c *Clock) NextAlone(events []byte) (gtid, rest []byte) { return c.next(events, true) }

// Next takes the first events of the transaction that comes next in the stream. It returns its GTID event with
// the numbers that it has there, valid until the next call, and what is behind it. The events stay as they are:
// others read them, too. If the GTID event is not whole, everything is behind it.
func (c *Clock) Next(events []byte) (gtid, rest []byte) { return c.next(events, false) }

func (c *Clock) next(events []byte, alone bool) (gtid, rest []byte) {
	h, err := ParseHeader(events)
	if err != nil || int(h.Size) > len(events) {
		return nil, events
	}
	event := events[:h.Size]
	return c.Write(event, alone, c.Read(event)), events[h.Size:]
}

// Read takes the GTID event of the next transaction in the stream. Its result must later be passed to Write.
func (c *Clock) Read(event []byte) Order {
	t, err := ParseGTID(event)
	if err != nil || t.SequenceNumber <= 0 {
		return Order{}
	}
	server := binary.LittleEndian.Uint32(event[5:])
	if c.last > 0 && (server != c.server || t.SequenceNumber+c.raised <= c.last) { // another log begins
		c.raised, c.first = c.last+1-t.SequenceNumber, c.last+1
	}
	c.server, c.last = server, t.SequenceNumber+c.raised
	return Order{After: max(t.LastCommitted+c.raised, c.first-1, 0), Sequence: c.last}
}

// Write returns a copy of a GTID event, valid until the next call, with the numbers for one transaction that
// contains the given consecutive ones. The size stays. A replica waits for all its workers at a gap in the
// numbers, so later transactions move up.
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

// numberOf translates a dependency of the transaction that is being written, which begins with first and
// gets number. A dependency within it may hide one on any earlier transaction.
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

func setNumbers(event []byte, after, sequence int64) {
	t, _ := ParseGTID(event)                                                        // Read has parsed it
	if after == t.LastCommitted && sequence == t.SequenceNumber || !Verify(event) { // damage must still show
		return
	}
	le, end := binary.LittleEndian, len(event)-ChecksumSize
	if b := event[HeaderSize:end]; Type(event[4]) == GTID {
		le.PutUint64(b[lastCommittedAt:], uint64(after))
		le.PutUint64(b[sequenceAt:], uint64(sequence))
	} else if !putTagged(b, after, sequence) {
		putTagged(b, 0, 0)
	}
	le.PutUint32(event[end:], crc32.ChecksumIEEE(event[:end]))
}

// HasStatements reads the flag of a valid GTID event that announces events other than rows.
func HasStatements(event []byte) bool {
	flags := event[HeaderSize:]
	if Type(event[4]) == GTIDTagged {
		flags, _ = taggedField(flags, fieldFlags)
	}
	return len(flags) > 0 && flags[0]&mayHaveStatements != 0
}

// putTagged reports whether there is room for the numbers.
func putTagged(b []byte, lastCommitted, sequence int64) bool {
	last, ok1 := taggedField(b, fieldLastCommitted)
	seq, ok2 := taggedField(b, fieldSequenceNumber)
	return ok1 && ok2 && putSigned(last, lastCommitted) && putSigned(seq, sequence)
}
