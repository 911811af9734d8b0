package protocol

import (
	"bytes"
	"encoding/binary"
	"hash/maphash"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// digestSeed is secret, so a client cannot construct two responses with the same sum.
var digestSeed = maphash.MakeSeed()

// maxKeptRow limits Digest.LastRow, in bytes.
const maxKeptRow = 2 << 10

// Digest condenses the response to a query or a DML statement, as a Conversation passes it on. Two responses have
// the same sum if they differ only in their status flags and tracker reports. Sums are valid within one process,
// for responses of less than 16 MiB.
type Digest struct {
	Size     int    // the number of bytes so far
	InsertID uint64 // of the last result
	// Duplicates is set unless the info text of an INSERT with several rows, if there is one, counts no duplicates.
	Duplicates bool
	Code       uint16 // the error that has ended the response, or 0
	// LastRow is the beginning of the payload of the last row, if the response has any rows.
	LastRow []byte

	hash maphash.Hash
	left int // the bytes of a row or a column definition that are still to come
}

// Reset must be called before each response.
func (d *Digest) Reset() {
	d.hash.SetSeed(digestSeed)
	d.Size = 0
	d.InsertID = 0
	d.Duplicates = false
	d.Code = 0
	d.LastRow = d.LastRow[:0]
	d.left = 0
}

// Add consumes the next bytes.
func (d *Digest) Add(b []byte) {
	first := d.Size == 0
	d.Size += len(b)
	hashed, at := 0, d.left
	row := b[:min(at, len(b))]
	for at+wire.HeaderSize < len(b) {
		end := at + packetSize(b[at:])
		payload := b[at+wire.HeaderSize : min(end, len(b))]
		var r Result
		if mark := b[at+wire.HeaderSize]; (mark == wire.MarkEOF || (mark == wire.MarkOK && first && at == 0)) && r.parse(payload) {
			_, _ = d.hash.Write(b[hashed:at]) // never fails
			d.addResult(&r)
			hashed = min(end, len(b))
		} else {
			if mark == wire.MarkERR && len(payload) > 2 {
				d.Code = binary.LittleEndian.Uint16(payload[1:])
			}
			row, d.LastRow = payload, d.LastRow[:0]
		}
		at = end
	}
	_, _ = d.hash.Write(b[hashed:])
	d.LastRow = append(d.LastRow, row[:min(len(row), maxKeptRow-len(d.LastRow))]...)
	d.left = max(at-len(b), 0)
}

func (d *Digest) addResult(r *Result) {
	var buffer [96]byte
	r.Status, r.Changes = 0, nil
	_, _ = d.hash.Write(r.Append(buffer[:0]))
	d.InsertID = r.InsertID
	d.Duplicates = len(r.Info) > 0 && !bytes.Contains(r.Info, []byte("Duplicates: 0 "))
}

// Sum returns the hash of the response.
func (d *Digest) Sum() uint64 { return d.hash.Sum64() }
