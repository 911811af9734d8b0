package protocol

import (
	"bytes"
	"encoding/binary"
	"hash/maphash"
	"math"
	"strconv"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// digestSeed is secret, so a client cannot construct two responses with the same sum.
var digestSeed = maphash.MakeSeed()

// maxKeptRow limits Digest.LastRow, in bytes.
const maxKeptRow = 2 << 10

// Digest condenses the response to a query or a DML statement, as a Conversation passes it on. Two responses have
// the same sum if they differ only in their affected rows, their status flags, their tracker reports, and the column
// flags that depend on the query plan. Sums are valid within one process, for responses of less than 16 MiB.
type Digest struct {
	Size     int    // the number of bytes so far
	InsertID uint64 // of the last result
	Affected uint64 // of all results; the sum omits it
	// Duplicates is the second number in the info text of the last result, which an INSERT with
	// several rows has in each language. It is 0 without such a text.
	Duplicates uint32
	Code       uint16 // the error that has ended the response, or 0
	// LastRow is the beginning of the payload of the last row, if the response has any rows.
	LastRow []byte

	hash maphash.Hash
	left int // the bytes of a row or a column definition that are still to come

	stage   stage // stageFirst, stageColumns, stageColumnsEnd or stageRows
	columns int   // the definitions that are still to come
	// flagBytes counts the bytes of a column's flags that are still to come. They begin at the offset flagsAt.
	flagBytes, flagsAt int
}

const (
	// A column definition ends with: type u8 | flags u16 | decimals u8 | 00 00
	flagsFromEnd = 5
	// comparedFlags are UNSIGNED_FLAG and ZEROFILL_FLAG. The others, such as those of keys, vanish if the server
	// passes the rows through a temporary table.
	comparedFlags = 0x20 | 0x40
)

// Reset must be called before each response.
func (d *Digest) Reset() {
	d.hash.SetSeed(digestSeed)
	d.Size = 0
	d.InsertID = 0
	d.Affected = 0
	d.Duplicates = 0
	d.Code = 0
	d.LastRow = d.LastRow[:0]
	d.left = 0
	d.stage = stageFirst
	d.flagBytes = 0
}

// Add consumes the next bytes.
func (d *Digest) Add(b []byte) {
	d.Size += len(b)
	hashed, at := d.addFlags(b, 0), d.left
	row := b[:min(at, len(b))]
	for at+wire.HeaderSize < len(b) {
		end := at + packetSize(b[at:])
		payload := b[at+wire.HeaderSize : min(end, len(b))]
		var r Result
		switch mark := payload[0]; {
		case (mark == wire.MarkEOF || (mark == wire.MarkOK && d.stage == stageFirst)) && r.parse(payload):
			_, _ = d.hash.Write(b[hashed:at]) // never fails
			d.addResult(&r)
			hashed = min(end, len(b))
		case mark == wire.MarkERR && len(payload) > 2:
			d.Code = binary.LittleEndian.Uint16(payload[1:])
		case d.stage == stageFirst:
			d.beginResultSet(payload)
		case d.stage == stageColumns:
			d.expectColumns(d.columns - 1)
			d.flagBytes, d.flagsAt = 2, max(end-flagsFromEnd, at)
			hashed = d.addFlags(b, hashed)
		default:
			d.stage = stageRows
			row, d.LastRow = payload, d.LastRow[:0]
		}
		at = end
	}
	_, _ = d.hash.Write(b[hashed:])
	d.LastRow = append(d.LastRow, row[:min(len(row), maxKeptRow-len(d.LastRow))]...)
	d.left = max(at-len(b), 0)
	d.flagsAt -= len(b)
}

// beginResultSet reads the column count. If a zero follows it, the client has turned the definitions off.
func (d *Digest) beginResultSet(payload []byte) {
	c := wire.Cursor{Rest: payload}
	columns := min(c.Lenenc(), maxColumns)
	if len(c.Rest) > 0 && c.U8() == 0 {
		columns = 0
	}
	d.expectColumns(int(columns))
}

func (d *Digest) expectColumns(n int) {
	d.columns, d.stage = n, stageColumns
	if n == 0 {
		d.stage = stageColumnsEnd
	}
}

// addFlags hashes b from the given offset to the end of the current column's flags, as far as b contains those. It
// returns the offset of the first byte that it has not hashed.
func (d *Digest) addFlags(b []byte, hashed int) int {
	for ; d.flagBytes > 0 && d.flagsAt < len(b); d.flagBytes-- {
		_, _ = d.hash.Write(b[hashed:d.flagsAt])
		if d.flagBytes == 2 {
			_ = d.hash.WriteByte(b[d.flagsAt] & comparedFlags)
		}
		d.flagsAt++
		hashed = d.flagsAt
	}
	return hashed
}

func (d *Digest) addResult(r *Result) {
	if r.EOF && d.stage == stageColumnsEnd {
		d.stage = stageRows
	} else {
		d.stage = stageFirst
	}
	var buffer [96]byte
	d.Affected += r.AffectedRows
	r.AffectedRows = 0
	r.Status, r.Changes = 0, nil
	_, _ = d.hash.Write(r.Append(buffer[:0]))
	d.InsertID = r.InsertID
	d.Duplicates = secondNumber(r.Info)
}

// secondNumber returns the greatest value if a text that is not empty has fewer than two numbers.
func secondNumber(text []byte) uint32 {
	if len(text) == 0 {
		return 0
	}
	first := true
	for digits := range bytes.FieldsFuncSeq(text, func(r rune) bool { return r < '0' || r > '9' }) {
		if !first {
			n, _ := strconv.ParseUint(string(digits), 10, 32) // an overflow gives the greatest value
			return uint32(n)
		}
		first = false
	}
	return math.MaxUint32
}

// Sum returns the hash of the response.
func (d *Digest) Sum() uint64 { return d.hash.Sum64() }
