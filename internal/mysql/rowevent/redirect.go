package rowevent

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// MapHead is the beginning of a table map. The names refer to the event.
type MapHead struct {
	ID           uint64
	Schema, Name []byte
	rest         []byte // of the body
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

// Reinsertion rewrites a transaction of two statements, each of which inserts all rows of a table into
// a scratch table with the same columns. The result deletes those rows from the table itself, and then
// inserts them again. That changes no row, but makes a replica store them in the order of the events.
//
// It reads a stream of events, and buffers only table maps.
type Reinsertion struct {
	schema, name string
	split        binlog.Splitter
	header       binlog.Header
	maps         int    // table maps so far
	tableMap     []byte // the current one
	// The checksums of the current event, as it was logged and as it is rewritten. A CRC is linear,
	// so their difference corrects the event's checksum, and a damaged event stays invalid.
	logged, rewritten uint32
	out               []byte
}

// NewReinsertion returns the rewriter for a table, and the number of bytes by which the transaction
// grows, which can be negative. Scratch is the head of the transaction's table maps.
func NewReinsertion(scratch MapHead, schema, name string) (r *Reinsertion, growth int) {
	return &Reinsertion{schema: schema, name: name}, 2 * (len(schema) + len(name) - len(scratch.Schema) - len(scratch.Name))
}

// Rewrite returns the result for the next part of the stream, which may end anywhere. It is valid until
// the next call.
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
		head[4] = byte(binlog.DeleteRows) // the layouts are the same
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
		if r.tableMap = append(r.tableMap, b...); len(b) < left {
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

// rename writes the current table map with the names of the table.
func (r *Reinsertion) rename() error {
	m, ok := ReadMapHead(r.tableMap)
	if !ok || !binlog.Verify(r.tableMap) {
		return fmt.Errorf("rewrite reinsertion: damaged table map: %w", binlog.ErrMalformed)
	}
	body := append([]byte(nil), r.tableMap[binlog.HeaderSize:rowsHeadEnd]...)
	for _, name := range []string{r.schema, r.name} {
		body = append(append(append(body, byte(len(name))), name...), 0)
	}
	r.out = binlog.AppendEvent(r.out, r.header, append(body, m.rest...), 0)
	return nil
}
