// Package entry encodes and decodes the values that PhxSQL stores in the entries of the replicated
// log. For example, a value can hold a master's binary log events, or announce a new master's epoch
// (its term of office).
//
// The package does not store the log. It also does not decide which values are void, such as those
// that a deposed master proposed; package journal does that.
//
// Invariants: decoding never panics, and sizes are checked before allocation. The Events of a
// decoded value share memory with the input. Events are stored in binary log format, including
// their CRC32s, and this package never changes them. A golden test freezes the layout; a different
// layout needs a new version.
package entry

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
)

// Version is the version of the layout that this package writes and reads.
const Version = 1

// Kind is the type of a value.
type Kind uint8

// The kinds of values.
const (
	Epoch        Kind = 1 // starts a new master's epoch, and discards an unfinished chunked transaction
	Transactions Kind = 2 // one or more whole transactions
	Chunk        Kind = 3 // a part of one transaction that is too large for one value
	Settings     Kind = 4 // a change of the cluster-wide settings; see Change

	// FirstNotice is the lowest Kind of a notice; all higher kinds are notices too. A notice is a
	// message for the members, such as the announcement of a consistency check. It contains no
	// transaction, belongs to no epoch, and does not affect whether other values are valid. A
	// reader can therefore skip notices of unknown kinds.
	FirstNotice Kind = 128
	Event       Kind = 128 // a cluster event and its cause; see package events
	Audit       Kind = 129 // marks the log position at which a consistency check compares rows; see package consistency
	Alter       Kind = 130 // announces an ALTER TABLE that is running on the master; see package alter
	Revocation  Kind = 131 // names connections of the master that have lost their locks; see package claims
)

// Notice reports whether values of the kind are notices.
func (k Kind) Notice() bool { return k >= FirstNotice }

func (k Kind) String() string {
	switch k {
	case Epoch:
		return "epoch"
	case Transactions:
		return "transactions"
	case Chunk:
		return "chunk"
	case Settings:
		return "settings"
	case Event:
		return "event"
	case Audit:
		return "audit"
	case Alter:
		return "alter"
	}
	return fmt.Sprintf("kind(%d)", uint8(k))
}

// Txn is one transaction: its GTID and the size in bytes of all its events, the
// GTID event included.
type Txn struct {
	GTID gtid.GTID
	Size uint64
}

// Value is one application value of the log. The meaning of its fields depends on Kind.
//
// A Transactions value holds the concatenated events of all Txns.
//
// A Chunk value holds a part of the single transaction in Txns, starting at Offset. That
// transaction's Size is its total size. A chunk may end anywhere, even within an event. Last is set
// only on the chunk that completes the transaction.
//
// An Epoch value holds the new master's server UUID and no events.
//
// Two kinds of values use the Events field for data other than binary log events. In a notice (see
// FirstNotice), Events is the notice's text and Node is the sender. In a Settings value, which
// belongs to no epoch, Events is an encoded Change and Node is the leader that proposed it.
type Value struct {
	Kind       Kind
	Epoch      uint64 // the value's epoch; in an Epoch value, the number of the new epoch
	Node       uint64 // the master of that epoch
	ServerUUID gtid.UUID
	Txns       []Txn
	Offset     uint64
	Last       bool
	Events     []byte
}

// Layout of a value; all integers are little-endian.
//
//	 0         1      2       3    4            8       16      24         32       36
//	+---------+------+-------+----+------------+-------+-------+----------+--------+-----+
//	| version | kind | flags | 0  | number of  | epoch | node  | offset   | size of| 0   |
//	| u8 = 1  | u8   | u8    | u8 | txns u32   | u64   | u64   | u64      | body   | u32 |
//	|         |      |       |    |            |       |       | (Chunk)  | u32    |     |
//	+---------+------+-------+----+------------+-------+-------+----------+--------+-----+
//	40 body: the events; of an Epoch, the server UUID (16 bytes); of a notice or Settings, its text
//	   then for each transaction:
//	+---------+---------+----------+---------------+-----+
//	| uuid 16 | gno u64 | size u64 | tag length u8 | tag |
//	+---------+---------+----------+---------------+-----+
//
// The list of transactions comes last, so that a writer can append events as they arrive.
const (
	headerSize = 40
	rowSize    = 16 + 8 + 8 + 1 // without the tag

	flagLast = 1

	// MaxTxns is the largest number of transactions in one value.
	MaxTxns = 1 << 20
	// MaxNotice is the maximum size of a notice's text in bytes.
	MaxNotice = 64 << 10
)

// ErrMalformed is wrapped by every error for an invalid encoding.
var ErrMalformed = errors.New("malformed value")

// Decode decodes b, which must hold exactly one value. The result's Events field shares memory with
// b.
func Decode(b []byte) (Value, error) {
	var v Value
	err := v.Decode(b)
	return v, err
}

// Decode decodes b into v. It reuses the memory of v.Txns and overwrites every other field.
func (v *Value) Decode(b []byte) error {
	le := binary.LittleEndian
	if len(b) < headerSize {
		return fmt.Errorf("decode value: %d bytes is shorter than a header: %w", len(b), ErrMalformed)
	}
	if b[0] != Version {
		return fmt.Errorf("decode value: version %d, want %d: %w", b[0], Version, ErrMalformed)
	}
	n, size := le.Uint32(b[4:]), le.Uint32(b[32:])
	if b[2]&^flagLast != 0 || b[3] != 0 || le.Uint32(b[36:]) != 0 {
		return fmt.Errorf("decode value: unknown flags: %w", ErrMalformed)
	}
	if uint64(size) > uint64(len(b)-headerSize) {
		return fmt.Errorf("decode value: body of %d bytes in %d: %w", size, len(b), ErrMalformed)
	}
	body, table := b[headerSize:headerSize+size:headerSize+size], b[headerSize+size:]
	if n > MaxTxns || int(n) > len(table)/rowSize {
		return fmt.Errorf("decode value: %d transactions in %d bytes: %w", n, len(table), ErrMalformed)
	}
	*v = Value{
		Kind: Kind(b[1]), Last: b[2]&flagLast != 0,
		Epoch: le.Uint64(b[8:]), Node: le.Uint64(b[16:]), Offset: le.Uint64(b[24:]),
		Txns: v.Txns[:0],
	}
	if v.Kind == Epoch {
		if copy(v.ServerUUID[:], body) != len(body) || len(body) != len(v.ServerUUID) {
			return fmt.Errorf("decode value: epoch with a body of %d bytes: %w", len(body), ErrMalformed)
		}
	} else {
		v.Events = body
	}
	if err := v.decodeTable(table, int(n)); err != nil {
		return err
	}
	return v.check()
}

func (v *Value) decodeTable(b []byte, n int) error {
	le := binary.LittleEndian
	if cap(v.Txns) < n {
		v.Txns = make([]Txn, 0, n)
	}
	for range n {
		if len(b) < rowSize || len(b) < rowSize+int(b[rowSize-1]) {
			return fmt.Errorf("decode value: truncated table: %w", ErrMalformed)
		}
		t := Txn{Size: le.Uint64(b[24:])}
		copy(t.GTID.UUID[:], b)
		t.GTID.GNO = int64(le.Uint64(b[16:]))
		end := rowSize + int(b[rowSize-1])
		if end > rowSize {
			t.GTID.Tag = string(b[rowSize:end])
		}
		v.Txns = append(v.Txns, t)
		b = b[end:]
	}
	if len(b) != 0 {
		return fmt.Errorf("decode value: %d bytes left over: %w", len(b), ErrMalformed)
	}
	return nil
}

// check verifies that the fields are consistent.
func (v *Value) check() error {
	if v.Kind.Notice() && (len(v.Txns) != 0 || len(v.Events) == 0 || len(v.Events) > MaxNotice) {
		return fmt.Errorf("check %v: %d transactions, text of %d bytes: %w", v.Kind, len(v.Txns), len(v.Events), ErrMalformed)
	}
	if v.Kind != Chunk && (v.Offset != 0 || v.Last) {
		return fmt.Errorf("check %v: unexpected chunk fields: %w", v.Kind, ErrMalformed)
	}
	for i := range v.Txns {
		g := v.Txns[i].GTID
		if g.GNO < 1 || g.GNO > gtid.MaxGNO || (g.Tag != "" && !gtid.ValidTag(g.Tag)) {
			return fmt.Errorf("check %v: GTID %v: %w", v.Kind, g, ErrMalformed)
		}
	}
	switch {
	case v.Kind.Notice():
		return nil
	case v.Kind == Epoch:
		if len(v.Txns) != 0 {
			return fmt.Errorf("check epoch: it has transactions: %w", ErrMalformed)
		}
	case v.Kind == Transactions:
		return v.checkTransactions()
	case v.Kind == Chunk:
		return v.checkChunk()
	case v.Kind == Settings:
		if len(v.Txns) != 0 || len(v.Events) == 0 || len(v.Events) > MaxChange {
			return fmt.Errorf("check settings: %d transactions, text of %d bytes: %w", len(v.Txns), len(v.Events), ErrMalformed)
		}
	default:
		return fmt.Errorf("check value: %v: %w", v.Kind, ErrMalformed)
	}
	return nil
}

func (v *Value) checkTransactions() error {
	rest := uint64(len(v.Events))
	for i := range v.Txns {
		size := v.Txns[i].Size
		if size == 0 || size > rest {
			return fmt.Errorf("check transactions: %v has %d bytes: %w", v.Txns[i].GTID, size, ErrMalformed)
		}
		rest -= size
	}
	if rest != 0 || len(v.Txns) == 0 {
		return fmt.Errorf("check transactions: %d bytes of events belong to no transaction: %w", rest, ErrMalformed)
	}
	return nil
}

func (v *Value) checkChunk() error {
	if len(v.Txns) != 1 || len(v.Events) == 0 {
		return fmt.Errorf("check chunk: %d transactions, %d bytes: %w", len(v.Txns), len(v.Events), ErrMalformed)
	}
	size, n := v.Txns[0].Size, uint64(len(v.Events))
	if v.Offset > size || n > size-v.Offset || v.Last != (v.Offset+n == size) {
		return fmt.Errorf("check chunk: bytes %d+%d of %d: %w", v.Offset, n, size, ErrMalformed)
	}
	return nil
}
