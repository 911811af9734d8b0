package replicator

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"

	"github.com/phxsql/phxsql/internal/migration/filter"
	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/table"
)

// maxStatement is the maximum size of an event that is read into memory, in bytes.
const maxStatement = 64 << 20

// eventReader reads the source's events and assembles transactions.
type eventReader struct {
	p         packetReader
	unpacked  io.Reader // the decompressed events of a compressed transaction; if not nil, events are read from here instead of from the field p
	checksum  bool      // the events have checksums
	trusted   bool      // the source is a PhxSQL cluster, whose statements need no rewriting
	version   int       // version of the server that wrote the events; see sqltext.ParseVersion
	filter    filter.Filter
	protected protected
	stale     []table.Name // see State.Stale
	dir       string
	txn       *transaction

	// foreignKeys returns the foreign keys that the cluster has just before the current
	// transaction. It is nil if the events do not enter the log.
	foreignKeys func() (foreignKeys, error)
	parents     parentTables
}

func (r *eventReader) input() io.Reader {
	if r.unpacked != nil {
		return r.unpacked
	}
	return &r.p
}

// header reads the header of the next event, and also returns its bytes.
func (r *eventReader) header() (binlog.Header, []byte, error) {
	if r.unpacked == nil {
		if err := r.p.next(); err != nil {
			return binlog.Header{}, nil, err
		}
	}
	head := make([]byte, binlog.HeaderSize, binlog.HeaderSize+rowsPrefix)
	if _, err := io.ReadFull(r.input(), head); err != nil {
		return binlog.Header{}, nil, fmt.Errorf("read event: %w", err)
	}
	h, err := binlog.ParseHeader(head)
	return h, head, err
}

// size returns the length of an event's body, excluding the header and checksum.
func (r *eventReader) size(h binlog.Header) (int, error) {
	n := int(h.Size) - binlog.HeaderSize
	if r.checksum {
		n -= binlog.ChecksumSize
	}
	if n < 0 {
		return 0, fmt.Errorf("read event: %v of %d bytes: %w", h.Type, h.Size, binlog.ErrMalformed)
	}
	return n, nil
}

// readRaw reads a small event and returns it unmodified.
func (r *eventReader) readRaw(h binlog.Header, head []byte) ([]byte, error) {
	if h.Size > maxResponse {
		return nil, fmt.Errorf("read event: %v of %d bytes: %w", h.Type, h.Size, errProtocol)
	}
	event := append(make([]byte, 0, h.Size), head...)[:h.Size]
	if _, err := io.ReadFull(&r.p, event[len(head):]); err != nil {
		return nil, fmt.Errorf("read event: %w", err)
	}
	return event, r.p.checkEnd()
}

// readWhole reads the rest of an event and returns it with a checksum, even if the source does not
// send checksums.
func (r *eventReader) readWhole(h binlog.Header, head []byte) ([]byte, error) {
	if h.Size > maxStatement {
		return nil, fmt.Errorf("%w: %v of %d bytes, limit %d", ErrUnusableBinlog, h.Type, h.Size, maxStatement)
	}
	n, err := r.size(h)
	if err != nil {
		return nil, err
	}
	// The buffer grows as bytes arrive, because the size in the header is not trusted.
	var got bytes.Buffer
	got.Grow(len(head) + min(n, 64<<10) + binlog.ChecksumSize)
	_, _ = got.Write(head) // never fails
	if _, err := io.CopyN(&got, r.input(), int64(n)); err != nil {
		return nil, fmt.Errorf("read event: %w", err)
	}
	event := got.Bytes()
	binary.LittleEndian.PutUint32(event[9:], uint32(len(event)+binlog.ChecksumSize))
	sum := crc32.ChecksumIEEE(event)
	if err := r.verify(h, sum); err != nil {
		return nil, err
	}
	return binary.LittleEndian.AppendUint32(event, sum), nil
}

// verify reads the checksum at the end of an event, if there is one, and compares it with sum,
// which the caller has computed from the event's bytes.
func (r *eventReader) verify(h binlog.Header, sum uint32) error {
	if r.unpacked != nil {
		return nil
	}
	if r.checksum {
		var own [binlog.ChecksumSize]byte
		if _, err := io.ReadFull(&r.p, own[:]); err != nil {
			return fmt.Errorf("read event: %w", err)
		}
		if binary.LittleEndian.Uint32(own[:]) != sum && h.Type != binlog.FormatDescription {
			return fmt.Errorf("read event: the checksum of a %v is wrong: %w", h.Type, binlog.ErrMalformed)
		}
	}
	return r.p.checkEnd()
}

// copyEvent copies an event of any size to w and appends a checksum. The parameter prefix holds the
// bytes of the event that were already read. If the event is a row event, the copy also gets the
// flag bits given in rowFlags.
func (r *eventReader) copyEvent(w io.Writer, h binlog.Header, prefix []byte, rowFlags byte) error {
	n, err := r.size(h)
	if err != nil {
		return err
	}
	read, written := crc32.NewIEEE(), crc32.NewIEEE()
	_, _ = read.Write(prefix) // never fails
	binary.LittleEndian.PutUint32(prefix[9:], uint32(binlog.HeaderSize+n+binlog.ChecksumSize))
	if rowFlags != 0 {
		prefix[binlog.HeaderSize+6] |= rowFlags
	}
	out := io.MultiWriter(w, written)
	if _, err := out.Write(prefix); err != nil {
		return err
	}
	if _, err := io.CopyN(io.MultiWriter(out, read), r.input(), int64(binlog.HeaderSize+n-len(prefix))); err != nil {
		return fmt.Errorf("read event: %w", err)
	}
	if err := r.verify(h, read.Sum32()); err != nil {
		return err
	}
	_, err = w.Write(binary.LittleEndian.AppendUint32(nil, written.Sum32()))
	return err
}
