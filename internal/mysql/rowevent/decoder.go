package rowevent

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

const (
	// maxEvent limits the size of an event that is buffered for decoding. The server splits row
	// events at binlog_row_event_max_size, so only a very large row exceeds this limit.
	maxEvent = 64 << 20
	// MaxAnnotation limits the length of the text in a Rows_query event. Events with longer texts
	// are ignored.
	MaxAnnotation = 1 << 20
)

// ErrTooLarge reports a row that is too large to decode.
var ErrTooLarge = errors.New("a row is larger than 64 MiB")

// Handler receives the content of a transaction, in order.
type Handler interface {
	// Begin receives the commit time. If Begin returns false, the decoder skips the transaction.
	Begin(at time.Time) bool
	// Statement receives a statement that is logged as text: DDL or an XA statement.
	Statement(schema, text string) error
	// Annotation receives the text of a Rows_query event, which precedes the rows it describes.
	Annotation(text string) error
	// WantsRows is called before each table map. Returning false skips the rest of the transaction.
	WantsRows() bool
	// Row receives a row change, which is valid only until the call returns.
	Row(c *RawChange) error
}

// Decoder decodes consecutive transactions, which the caller passes to Write in chunks of any size.
// It buffers only one event at a time, even within a compressed transaction.
type Decoder struct {
	// Filter, if set, selects the tables whose rows the handler needs. The decoder skips row events
	// until a transaction names such a table, so the handler can still receive rows of others.
	Filter func(*Table) bool

	h        Handler
	split    binlog.Splitter
	checksum int           // size of each event's checksum; 0 within a transaction payload
	header   binlog.Header // header of the current event
	event    []byte
	tables   map[uint64]*Table
	skip     bool // the handler does not need the rest of the current transaction
	selected bool // the current transaction has named a table that Filter selects
	payload  payloadStream
}

// NewDecoder returns a decoder that passes its results to h. The caller must close the decoder.
func NewDecoder(h Handler) *Decoder {
	return &Decoder{h: h, checksum: binlog.ChecksumSize, tables: map[uint64]*Table{}}
}

// Begin resets the decoder for the next transaction.
func (d *Decoder) Begin() {
	d.split, d.skip = binlog.Splitter{}, false
	d.selected = false
	d.payload.abandon()
	clear(d.tables)
}

// Skip ignores the rest of the current transaction.
func (d *Decoder) Skip() { d.skip = true }

// Close releases the resources used for decompression.
func (d *Decoder) Close() { d.payload.close() }

// Write decodes the next chunk of the current transaction.
func (d *Decoder) Write(b []byte) error {
	if d.skip {
		return nil
	}
	return d.split.Split(b, d.head, d.body)
}

func (d *Decoder) head(h binlog.Header, head []byte) error {
	d.header = h
	switch {
	case d.skip:
	case int(h.Size) < binlog.HeaderSize+d.checksum:
		return fmt.Errorf("read %v event: %d bytes: %w", h.Type, h.Size, binlog.ErrMalformed)
	case h.Type == binlog.TransactionPayload && d.checksum == 0:
		return fmt.Errorf("read payload: nested in another payload: %w", binlog.ErrMalformed)
	case h.Type == binlog.TransactionPayload:
		d.startPayload(int64(h.Size) - binlog.HeaderSize - binlog.ChecksumSize)
	case h.Type == binlog.TableMap && !d.h.WantsRows():
		d.skip = true
	case d.needs(h) && h.Size > maxEvent:
		return fmt.Errorf("%w: %d bytes", ErrTooLarge, h.Size)
	default:
		d.event = d.event[:0]
		return d.body(head)
	}
	return nil
}

func (d *Decoder) startPayload(size int64) {
	inner := NewDecoder(d.h)
	inner.checksum, inner.Filter = 0, d.Filter
	d.payload.start(size, func(b []byte) error {
		if err := inner.Write(b); err != nil || !inner.skip {
			return err
		}
		return errSkipPayload
	})
}

func (d *Decoder) body(b []byte) error {
	switch {
	case d.skip:
	case d.header.Type == binlog.TransactionPayload:
		return d.payload.write(b)
	case d.needs(d.header):
		if d.event = append(d.event, b...); len(d.event) == int(d.header.Size) {
			return d.decode(d.event[binlog.HeaderSize : len(d.event)-d.checksum])
		}
	}
	return nil
}

// needs is like buffered, but applies the filter.
func (d *Decoder) needs(h binlog.Header) bool {
	if h.Type == binlog.WriteRows || h.Type == binlog.DeleteRows || isUpdate(h.Type) {
		return d.Filter == nil || d.selected
	}
	return buffered(h)
}

// buffered reports whether an event with this header must be buffered completely and then decoded.
func buffered(h binlog.Header) bool {
	switch h.Type {
	case binlog.GTID, binlog.GTIDTagged, binlog.Query, binlog.XAPrepare, binlog.TableMap,
		binlog.WriteRows, binlog.UpdateRows, binlog.DeleteRows, binlog.PartialUpdateRows:
		return true
	case binlog.RowsQuery:
		return h.Size <= binlog.HeaderSize+1+MaxAnnotation+binlog.ChecksumSize
	}
	return false
}

// decode decodes the body of a complete event, and passes its content to the handler.
func (d *Decoder) decode(body []byte) error {
	switch d.header.Type {
	case binlog.GTID, binlog.GTIDTagged:
		at, err := binlog.CommitTime(d.event)
		if err != nil {
			return err
		}
		d.skip = !d.h.Begin(at)
	case binlog.Query:
		return d.statement(body)
	case binlog.XAPrepare:
		return d.prepare(body)
	case binlog.RowsQuery: // the first byte is an unused length
		return d.h.Annotation(string(body[min(1, len(body)):]))
	case binlog.TableMap:
		t, err := parseTable(body)
		if err != nil {
			return err
		}
		d.tables[t.id] = t
		d.selected = d.selected || d.Filter == nil || d.Filter(t)
	default:
		return parseRows(d.header.Type, body, d.tables, d.h.Row)
	}
	return nil
}

// statement reads a query event.
func (d *Decoder) statement(body []byte) error {
	schema, b := queryevent.SplitBody(body)
	if b == nil {
		return fmt.Errorf("read statement: %w", binlog.ErrTruncated)
	}
	text := string(b)
	if text == "BEGIN" || text == "COMMIT" || strings.HasPrefix(text, "SAVEPOINT ") { // savepoints need no handling: rolled-back changes are not logged
		return nil
	}
	return d.h.Statement(string(schema), text)
}

// prepare converts an XA_PREPARE event to the statement that SHOW BINLOG EVENTS would display, and
// passes that statement to the handler. See binlog.PreparedFile for the event's layout.
func (d *Decoder) prepare(body []byte) error {
	c := wire.Cursor{Rest: body}
	onePhase := c.U8()
	format := c.U32()
	global := c.U32()
	branch := c.U32()
	id := binlog.XAID{Format: int32(format), Global: string(c.Bytes(int(global))), Branch: string(c.Bytes(int(branch)))}
	switch {
	case c.Bad:
		return fmt.Errorf("read XA_PREPARE event: truncated: %w", binlog.ErrMalformed)
	case onePhase != 0:
		return d.h.Statement("", "XA COMMIT "+id.String()+" ONE PHASE")
	}
	return d.h.Statement("", "XA PREPARE "+id.String())
}
