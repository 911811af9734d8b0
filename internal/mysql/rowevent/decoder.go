package rowevent

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/klauspost/compress/zstd"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

const (
	// maxEvent limits the events that are decoded. A server begins another one after about
	// 8 KiB of rows (binlog_row_event_max_size), so only a very large row makes one larger.
	maxEvent = 64 << 20
	// maxWindow is the most memory that a compressed transaction may want.
	maxWindow = 128 << 20
)

// ErrTooLarge says that a single row is larger than this package decodes.
var ErrTooLarge = errors.New("a row is too large to be read here")

// Handler is told what the events of a transaction say, in order.
type Handler interface {
	// Begin is told when the transaction was committed. False leaves the rest out.
	Begin(at time.Time) bool
	// Statement is one that stands in the log as text: DDL, and what XA writes.
	Statement(schema, text string) error
	// Row is a row that was changed.
	Row(c Change) error
}

// Decoder reads the events of one transaction after another, in pieces of any size.
type Decoder struct {
	h        Handler
	split    binlog.Splitter
	checksum int // bytes behind each event
	event    []byte
	tables   map[uint64]*table
	skip     bool // the rest of the transaction is not wanted
	inside   *zstd.Decoder
}

// NewDecoder returns a decoder that reports to h. The caller must close it.
func NewDecoder(h Handler) *Decoder {
	return &Decoder{h: h, checksum: binlog.ChecksumSize, tables: map[uint64]*table{}}
}

// Begin goes on with another transaction.
func (d *Decoder) Begin() {
	d.split, d.skip = binlog.Splitter{}, false
	clear(d.tables)
}

// Skip ignores the rest of the current transaction.
func (d *Decoder) Skip() { d.skip = true }

// Close releases the memory used for decompression.
func (d *Decoder) Close() {
	if d.inside != nil {
		d.inside.Close()
	}
}

// Write takes the next bytes.
func (d *Decoder) Write(b []byte) error {
	if d.skip {
		return nil
	}
	return d.split.Split(b, d.head, d.body)
}

func (d *Decoder) head(h binlog.Header, head []byte) error {
	if d.skip {
		d.event = d.event[:0]
		return nil
	}
	if wanted(h.Type) && h.Size > maxEvent {
		return fmt.Errorf("%w: %d bytes", ErrTooLarge, h.Size)
	}
	d.event = append(d.event[:0], head...)
	if int(h.Size) == len(head) {
		return d.whole(h)
	}
	return nil
}

func (d *Decoder) body(b []byte) error {
	h, err := binlog.ParseHeader(d.event)
	if d.skip || err != nil || !wanted(h.Type) {
		return nil //nolint:nilerr // the header was read before; an event that was passed over has none
	}
	if d.event = append(d.event, b...); len(d.event) < int(h.Size) {
		return nil
	}
	return d.whole(h)
}

func wanted(t binlog.Type) bool {
	switch t {
	case binlog.GTID, binlog.GTIDTagged, binlog.Query, binlog.TransactionPayload, binlog.TableMap, binlog.WriteRows, binlog.UpdateRows, binlog.DeleteRows, binlog.PartialUpdateRows:
		return true
	}
	return false
}

// whole reads an event that is complete.
func (d *Decoder) whole(h binlog.Header) error {
	end := len(d.event) - d.checksum
	if end < binlog.HeaderSize {
		return fmt.Errorf("read %v event: %d bytes: %w", h.Type, len(d.event), binlog.ErrMalformed)
	}
	body := d.event[binlog.HeaderSize:end]
	switch h.Type {
	case binlog.GTID, binlog.GTIDTagged:
		at, err := binlog.CommitTime(d.event)
		if err != nil {
			return err
		}
		d.skip = !d.h.Begin(at)
	case binlog.Query:
		return d.statement(body)
	case binlog.TransactionPayload:
		return d.payload(body)
	case binlog.TableMap:
		t, err := parseTable(body)
		if err != nil {
			return err
		}
		d.tables[t.id] = t
	case binlog.WriteRows, binlog.UpdateRows, binlog.DeleteRows, binlog.PartialUpdateRows:
		return parseRows(h.Type, body, d.tables, d.h.Row)
	}
	return nil
}

// statement reads a query event.
//
//	+------------+----------+-----------+-----------+-----------+-----------+--------+---+------+
//	| thread u32 | time u32 | size of   | error u16 | size of   | status    | schema | 0 | text |
//	|            |          | schema u8 |           | status u16| variables |        |   |      |
//	+------------+----------+-----------+-----------+-----------+-----------+--------+---+------+
func (d *Decoder) statement(body []byte) error {
	c := wire.Cursor{Rest: body}
	c.Bytes(8)
	schema := int(c.U8())
	c.U16()
	c.Bytes(int(c.U16()))
	name := c.Bytes(schema)
	if c.U8(); c.Bad {
		return fmt.Errorf("read statement: it is cut short: %w", binlog.ErrMalformed)
	}
	text := string(c.Rest)
	if text == "BEGIN" || text == "COMMIT" || strings.HasPrefix(text, "SAVEPOINT ") { // what was rolled back to one is not in the log
		return nil
	}
	return d.h.Statement(string(name), text)
}

// payload reads the events of a compressed transaction. They have no checksums.
func (d *Decoder) payload(body []byte) error {
	if d.checksum == 0 {
		return fmt.Errorf("read payload: it stands in another one: %w", binlog.ErrMalformed)
	}
	compression, events, err := binlog.ParsePayload(body)
	if err != nil {
		return err
	}
	in := NewDecoder(d.h)
	in.checksum = 0
	if compression == binlog.NotCompressed {
		return in.Write(events)
	}
	if d.inside == nil {
		z, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true), zstd.WithDecoderMaxWindow(maxWindow))
		if err != nil {
			return fmt.Errorf("read payload: %w", err)
		}
		d.inside = z
	}
	if err := d.inside.Reset(bytes.NewReader(events)); err != nil {
		return fmt.Errorf("read payload: %w", err)
	}
	_, err = io.Copy(writer(in.Write), d.inside)
	return err
}

// writer makes a function an io.Writer.
type writer func([]byte) error

// Write is io.Writer's.
func (w writer) Write(b []byte) (int, error) { return len(b), w(b) }
