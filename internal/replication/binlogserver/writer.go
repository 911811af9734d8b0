package binlogserver

import (
	"bufio"
	"fmt"
	"io"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// sendBuffer is how much is gathered for one write to a reader, in bytes.
const sendBuffer = 128 << 10

// eventWriter packs events into packets, and gives each the position that it has in the cluster's
// binlog. Events may come in pieces of any size, and one of any size needs no memory here.
type eventWriter struct {
	packets wire.PacketWriter
	prefix  []byte // in front of each event: the header of semi-sync, or nothing
	pos     uint64 // of the next event in its file
	from    uint64 // events in front of this position are left out

	split   binlog.Splitter
	drop    bool   // the event is left out
	sum     uint32 // what has to be XORed to the event's checksum
	scratch [binlog.ChecksumSize]byte
}

func newEventWriter(w io.Writer, seq byte) *eventWriter {
	return &eventWriter{packets: wire.PacketWriter{W: bufio.NewWriterSize(w, sendBuffer), Seq: seq}}
}

// transaction writes a part of a transaction's events.
func (o *eventWriter) transaction(b []byte) error { return o.split.Split(b, o.begin, o.body) }

func (o *eventWriter) begin(h binlog.Header, head []byte) error {
	at := o.pos
	o.pos += uint64(h.Size)
	if o.drop = at < o.from; o.drop {
		if o.pos > o.from {
			return errBetween
		}
		return nil
	}
	if h.Size < binlog.HeaderSize+binlog.ChecksumSize {
		return fmt.Errorf("event of %d bytes: %w", h.Size, binlog.ErrMalformed)
	}
	o.sum = binlog.Move(head, uint32(o.pos))
	if err := o.open(int(h.Size)); err != nil {
		return err
	}
	return o.write(head)
}

// body writes the event's next bytes; those of its checksum are changed.
func (o *eventWriter) body(b []byte) error {
	if o.drop {
		return nil
	}
	rest := max(int(o.split.Left())-binlog.ChecksumSize, 0) // up to the checksum
	if len(b) <= rest {
		return o.write(b)
	}
	if err := o.write(b[:rest]); err != nil {
		return err
	}
	at := binlog.ChecksumSize - (int(o.split.Left()) - rest)
	for i, c := range b[rest:] {
		o.scratch[i] = c ^ byte(o.sum>>(8*(at+i)))
	}
	return o.write(o.scratch[:len(b)-rest])
}

// event writes an event that is made here. It stands in no file, or is as it stands there.
func (o *eventWriter) event(b []byte) error {
	if err := o.open(len(b)); err != nil {
		return err
	}
	return o.write(b)
}

// open begins the packet of an event.
func (o *eventWriter) open(size int) error {
	if err := o.packets.Begin(1 + len(o.prefix) + size); err != nil {
		return fmt.Errorf("write to reader: %w", err)
	}
	if err := o.write([]byte{wire.MarkOK}); err != nil {
		return err
	}
	return o.write(o.prefix)
}

func (o *eventWriter) write(b []byte) error {
	if err := o.packets.Write(b); err != nil {
		return fmt.Errorf("write to reader: %w", err)
	}
	return nil
}
