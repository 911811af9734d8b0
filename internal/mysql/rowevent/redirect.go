package rowevent

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// MapHead is the beginning of a table map event. Schema and Name share memory with the event.
type MapHead struct {
	ID           uint64
	Schema, Name []byte
	rest         []byte // the rest of the event body
}

// ReadMapHead parses the start of a complete table map event. It reports false for another event
// type or a truncated event.
func ReadMapHead(event binlog.Event) (MapHead, bool) {
	if len(event) < rowsHeadEnd+binlog.ChecksumSize || event.Type() != binlog.TableMap {
		return MapHead{}, false
	}
	c := wire.Cursor{Rest: event.Body()}
	m := MapHead{ID: readTableID(&c)}
	c.U16()
	m.Schema = c.Bytes(int(c.U8()))
	c.U8()
	m.Name = c.LenencBytes()
	c.U8()
	m.rest = c.Rest
	return m, !c.Bad
}

// HasFullMetadata reports whether a valid table map was written with binlog_row_metadata=FULL.
func HasFullMetadata(tableMap binlog.Event) bool {
	t, err := parseTable(tableMap.Body())
	return err == nil && t.Named
}

// Reinsertion builds a transaction that makes a replica store the rows of a table in a given order,
// without changing any values. The input is the row events of two INSERT statements. Each statement
// copies all rows of the target table into a scratch table with the same columns. Reinsertion
// rewrites the first statement's events to delete the rows from the target table, and the second
// statement's events to insert them there again.
//
// Reinsertion reads a stream of events, and buffers only table maps.
type Reinsertion struct {
	schema, name string
	split        binlog.Splitter
	header       binlog.Header
	maps         int    // number of table maps read so far
	tableMap     []byte // the table map being read
	// The fields logged and rewritten are running checksums of the current event, before and after
	// rewriting. The event's new checksum is its stored checksum XOR logged XOR rewritten. For an
	// intact event, the first two cancel out. A corrupt event keeps an invalid checksum, whereas
	// simply storing rewritten would hide the corruption.
	logged, rewritten uint32
	out               []byte
}

// NewReinsertion returns a Reinsertion that redirects events from a scratch table to the named
// table. The result growth is the number of bytes that the rewriting adds to the transaction. It is
// negative if the new names are shorter.
func NewReinsertion(scratch MapHead, schema, name string) (r *Reinsertion, growth int) {
	return &Reinsertion{schema: schema, name: name}, 2 * (len(schema) + len(name) - len(scratch.Schema) - len(scratch.Name))
}

// Rewrite rewrites the next chunk of the stream, which may end in the middle of an event. The
// result is valid until the next call.
func (r *Reinsertion) Rewrite(part []byte) ([]byte, error) {
	r.out = r.out[:0]
	err := r.split.Split(part, r.head, r.body)
	return r.out, err
}

func (r *Reinsertion) head(h binlog.Header, head []byte) error {
	r.header = h
	r.logged = crc32.ChecksumIEEE(head)
	switch {
	case h.Type == binlog.TableMap && r.maps < 2 && h.Size <= maxCollected:
		r.maps, r.tableMap = r.maps+1, append(r.tableMap[:0], head...)
		return nil
	case h.Type == binlog.WriteRows && r.maps == 1:
		head[4] = byte(binlog.DeleteRows) // INSERT and DELETE events have the same layout
	case h.Type == binlog.WriteRows && r.maps == 2, h.Type == binlog.XID && r.maps == 2, h.Type == binlog.Query && r.maps == 0:
	default:
		return fmt.Errorf("rewrite reinsertion: unexpected %v event: %w", h.Type, binlog.ErrMalformed)
	}
	r.rewritten = crc32.ChecksumIEEE(head)
	r.out = append(r.out, head...)
	return nil
}

func (r *Reinsertion) body(b []byte) error {
	left := int(r.split.Left())
	if r.header.Type == binlog.TableMap {
		r.tableMap = append(r.tableMap, b...)
		if len(b) < left {
			return nil
		}
		return r.rename()
	}
	data := min(len(b), max(left-binlog.ChecksumSize, 0))
	r.logged, r.rewritten = crc32.Update(r.logged, crc32.IEEETable, b[:data]), crc32.Update(r.rewritten, crc32.IEEETable, b[:data])
	r.out = append(r.out, b[:data]...)
	correction := binary.LittleEndian.AppendUint32(nil, r.logged^r.rewritten)
	for i := data; i < len(b); i++ {
		r.out = append(r.out, b[i]^correction[binlog.ChecksumSize-left+i])
	}
	return nil
}

// rename writes the current table map, with the scratch table's schema and name replaced by the
// target table's.
func (r *Reinsertion) rename() error {
	m, ok := ReadMapHead(r.tableMap)
	if !ok || !binlog.Verify(r.tableMap) {
		return fmt.Errorf("rewrite reinsertion: corrupt table map: %w", binlog.ErrMalformed)
	}
	body := append([]byte(nil), r.tableMap[binlog.HeaderSize:rowsHeadEnd]...)
	for _, name := range []string{r.schema, r.name} {
		body = append(append(append(body, byte(len(name))), name...), 0)
	}
	r.out = binlog.AppendEvent(r.out, r.header, append(body, m.rest...), 0)
	return nil
}
