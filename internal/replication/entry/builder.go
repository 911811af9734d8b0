package entry

import (
	"encoding/binary"
	"fmt"
	"slices"
)

// Builder encodes a log value of the kind Transactions or Chunk in a single buffer. The caller
// writes binary log events directly into the buffer. Finish and FinishChunk append the GTID and
// size of each transaction, and hand the buffer over to the caller. Call Start before using a zero
// Builder.
type Builder struct {
	buf  []byte
	txns []Txn // reused across values
	open int   // offset of the events of the current transaction
}

// Start begins a value with capacity for the given number of event bytes. An unfinished value is
// discarded.
func (bl *Builder) Start(epoch, node uint64, capacity int) {
	bl.buf = make([]byte, headerSize, headerSize+capacity+2*rowSize)
	bl.txns = bl.txns[:0]
	bl.open = headerSize
	bl.buf[0], bl.buf[1] = Version, byte(Transactions)
	binary.LittleEndian.PutUint64(bl.buf[8:], epoch)
	binary.LittleEndian.PutUint64(bl.buf[16:], node)
}

// Started reports whether a value is being built.
func (bl *Builder) Started() bool { return bl.buf != nil }

// Extend adds n bytes to the end of the events, and returns the new bytes. The caller must fill
// them in before it calls the Builder again.
func (bl *Builder) Extend(n int) []byte {
	at := len(bl.buf)
	bl.buf = slices.Grow(bl.buf, n)[:at+n]
	return bl.buf[at:]
}

// Append copies b to the end of the events.
func (bl *Builder) Append(b []byte) { bl.buf = append(bl.buf, b...) }

// Open returns the binary log events of the unfinished transaction: those added since the last
// EndTxn. The slice is valid until the Builder is next modified.
func (bl *Builder) Open() []byte { return bl.buf[bl.open:] }

// Replace discards the events added since the last EndTxn, and appends the given parts instead. The
// parts must not share memory with the discarded events.
func (bl *Builder) Replace(parts ...[]byte) {
	bl.buf = bl.buf[:bl.open]
	for _, part := range parts {
		bl.Append(part)
	}
}

// Len returns the total size in bytes of the events added so far.
func (bl *Builder) Len() int {
	if bl.buf == nil {
		return 0
	}
	return len(bl.buf) - headerSize
}

// EndTxn completes transaction t, which consists of the events added since the previous EndTxn. The
// total size of those events must equal t.Size.
func (bl *Builder) EndTxn(t Txn) {
	if got := uint64(len(bl.buf) - bl.open); got != t.Size {
		panic(fmt.Sprintf("entry: %v has %d bytes of events, but declares %d", t.GTID, got, t.Size))
	}
	bl.open = len(bl.buf)
	bl.txns = append(bl.txns, t)
}

// Txns returns the transactions that EndTxn has completed so far. The slice is valid until the next
// call of Start.
func (bl *Builder) Txns() []Txn { return bl.txns }

// Finish completes a Transactions value and returns its bytes, which the caller then owns.
func (bl *Builder) Finish() []byte {
	if len(bl.txns) == 0 || bl.open != len(bl.buf) {
		panic("entry: finish a value that is empty or has an incomplete transaction")
	}
	binary.LittleEndian.PutUint32(bl.buf[32:], uint32(len(bl.buf)-headerSize))
	return bl.seal()
}

// FinishChunk completes a Chunk value and returns its bytes, which the caller then owns. The chunk
// holds the part of transaction t that starts at the given byte offset.
func (bl *Builder) FinishChunk(t Txn, offset uint64) []byte {
	n := uint64(bl.Len())
	if n == 0 || len(bl.txns) != 0 || offset+n > t.Size {
		panic(fmt.Sprintf("entry: finish chunk %d+%d of %d bytes", offset, n, t.Size))
	}
	bl.buf[1] = byte(Chunk)
	if offset+n == t.Size {
		bl.buf[2] = flagLast
	}
	binary.LittleEndian.PutUint64(bl.buf[24:], offset)
	binary.LittleEndian.PutUint32(bl.buf[32:], uint32(n))
	bl.txns = append(bl.txns, t)
	return bl.seal()
}

func (bl *Builder) seal() []byte {
	le := binary.LittleEndian
	b := bl.buf
	le.PutUint32(b[4:], uint32(len(bl.txns)))
	for i := range bl.txns {
		b = appendRow(b, &bl.txns[i])
	}
	bl.buf = nil
	return b
}

func appendRow(b []byte, t *Txn) []byte {
	le := binary.LittleEndian
	b = append(b, t.GTID.UUID[:]...)
	b = le.AppendUint64(b, uint64(t.GTID.GNO))
	b = le.AppendUint64(b, t.Size)
	b = append(b, byte(len(t.GTID.Tag)))
	return append(b, t.GTID.Tag...)
}

// AppendTo appends the encoded value. It panics if the fields are inconsistent, which is a bug in
// the caller.
func (v *Value) AppendTo(b []byte) []byte {
	if err := v.check(); err != nil {
		panic("entry: encode: " + err.Error())
	}
	le := binary.LittleEndian
	var flags byte
	if v.Last {
		flags |= flagLast
	}
	body := v.Events
	if v.Kind == Epoch {
		body = v.ServerUUID[:]
	}
	b = append(b, Version, byte(v.Kind), flags, 0)
	b = le.AppendUint32(b, uint32(len(v.Txns)))
	b = le.AppendUint64(b, v.Epoch)
	b = le.AppendUint64(b, v.Node)
	b = le.AppendUint64(b, v.Offset)
	b = le.AppendUint32(b, uint32(len(body)))
	b = le.AppendUint32(b, 0)
	b = append(b, body...)
	for i := range v.Txns {
		b = appendRow(b, &v.Txns[i])
	}
	return b
}

// Encode returns the encoded value.
func (v *Value) Encode() []byte { return v.AppendTo(nil) }
