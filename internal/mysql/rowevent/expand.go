package rowevent

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
)

// crcResidue is the CRC32 of any byte string whose last four bytes are the CRC32 of the preceding
// bytes.
const crcResidue = 0x2144df1c

// expander replaces each transaction payload (a compressed transaction) in a stream of events with
// the events that the payload contains, in constant memory. It also disables foreign key checks in
// the payload's DELETE events (see DeleteMarker), because these events can be changed only after
// decompression.
//
// The expander does not output the checksum of the payload's last event until it has verified the
// checksum of the payload itself. The last event of a corrupt transaction thus stays incomplete,
// and a replica never commits the transaction.
type expander struct {
	out       func([]byte) error
	split     binlog.Splitter
	inPayload bool
	sum       uint32 // running checksum of the payload event

	payload  payloadStream
	inner    binlog.Splitter
	innerSum uint32 // running checksum of the current inner event
	begun    bool   // an inner event has been started, and its checksum is not yet written
	marker   DeleteMarker
	unmarked bool // if true, events bypass the DeleteMarker
}

func (e *expander) write(b []byte) error { return e.split.Split(b, e.head, e.body) }

func (e *expander) head(h binlog.Header, head []byte) error {
	if e.inPayload = h.Type == binlog.TransactionPayload; !e.inPayload {
		return e.out(head)
	}
	if h.Size <= binlog.HeaderSize+binlog.ChecksumSize {
		return fmt.Errorf("expand payload: %d bytes: %w", h.Size, binlog.ErrMalformed)
	}
	e.sum = crc32.ChecksumIEEE(head)
	e.payload.start(int64(h.Size)-binlog.HeaderSize-binlog.ChecksumSize, func(b []byte) error {
		return e.inner.Split(b, e.innerHead, e.innerBody)
	})
	return nil
}

func (e *expander) body(b []byte) error {
	if !e.inPayload {
		return e.out(b)
	}
	e.sum = crc32.Update(e.sum, crc32.IEEETable, b)
	if err := e.payload.write(b); err != nil || len(b) < int(e.split.Left()) {
		return err
	}
	if e.sum != crcResidue {
		return fmt.Errorf("expand payload: wrong checksum: %w", binlog.ErrMalformed)
	}
	return e.endInner()
}

func (e *expander) innerHead(h binlog.Header, head []byte) error {
	if err := e.endInner(); err != nil {
		return err
	}
	binary.LittleEndian.PutUint32(head[9:], h.Size+binlog.ChecksumSize)
	e.begun, e.innerSum = true, 0
	return e.innerBody(head)
}

func (e *expander) innerBody(b []byte) error {
	e.innerSum = crc32.Update(e.innerSum, crc32.IEEETable, b)
	if !e.unmarked {
		b, _ = e.marker.Mark(b)
	}
	return e.out(b)
}

func (e *expander) endInner() error {
	if !e.begun {
		return nil
	}
	e.begun = false
	return e.innerBody(binary.LittleEndian.AppendUint32(nil, e.innerSum))
}
