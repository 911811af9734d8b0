package binlogserver

import (
	"bufio"
	"fmt"
	"io"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// sendBuffer is the size of the write buffer for a reader, in bytes.
const sendBuffer = 128 << 10

// eventWriter sends binary log events to a reader as protocol packets. It rewrites the log_pos
// field of each event to match the cluster's binary log. Events may arrive in fragments of any
// size, and are streamed, so memory use does not depend on their size.
type eventWriter struct {
	packets wire.PacketWriter
	prefix  []byte // precedes each event: the semi-sync header, or empty
	pos     uint64 // position of the next event in its file
	from    uint64 // events before this position are skipped
	// A replica silently skips events that have its own server ID (replicaID). Such events are
	// therefore sent with sourceID as their server ID. Both fields are 0 if the reader is not a
	// replica.
	replicaID, sourceID uint32

	split   binlog.Splitter
	drop    bool   // the current event is skipped
	sum     uint32 // XOR correction for the event's checksum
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
			return errMidEvent
		}
		return nil
	}
	if h.Size < binlog.HeaderSize+binlog.ChecksumSize {
		return fmt.Errorf("event of %d bytes: %w", h.Size, binlog.ErrMalformed)
	}
	o.sum = binlog.SetLogPos(head, uint32(o.pos))
	if o.replicaID != 0 && h.ServerID == o.replicaID {
		o.sum ^= binlog.SetServerID(head, o.sourceID)
	}
	if err := o.open(int(h.Size)); err != nil {
		return err
	}
	return o.write(head)
}

// body writes the next bytes of the current event. The event's original checksum is no longer
// valid, because eventWriter.begin has changed log_pos in the header. body therefore corrects any
// checksum bytes in b.
func (o *eventWriter) body(b []byte) error {
	if o.drop {
		return nil
	}
	rest := max(int(o.split.Left())-binlog.ChecksumSize, 0) // number of bytes that remain before the checksum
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

// event sends an event that this package has generated, such as a heartbeat or a rotate event. The
// event is sent unchanged, so its log_pos field must already be correct.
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
