package rowevent

import (
	"sync"

	"github.com/klauspost/compress/zstd"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// maxUnpacked limits the uncompressed size, in bytes, of the compressed transactions that are
// examined.
const maxUnpacked = 16 << 20

// RewriteCascades rewrites the events of a complete transaction, excluding its GTID event, so that
// replicas accept them. It returns false if they should be sent unchanged. See cascadeRewriter and
// DeleteMarker.
func RewriteCascades(events []byte) ([]byte, bool) {
	if len(events) > binlog.HeaderSize && binlog.Type(events[4]) == binlog.TransactionPayload {
		events = unpack(events)
	}
	rewritten, ok := rewriteStatements(events)
	if ok {
		events = rewritten
	}
	events, marked := new(DeleteMarker).Mark(events)
	return events, ok || marked
}

func rewriteStatements(events []byte) ([]byte, bool) {
	if !mayNeedRewrite(events) {
		return nil, false
	}
	rewritten := make([]byte, 0, len(events))
	m := cascadeRewriter{out: func(b []byte) error { rewritten = append(rewritten, b...); return nil }}
	err := m.write(events) // the replica reports any damage
	return rewritten, err == nil && m.changed && m.held == nil && !m.split.Inside()
}

// mayNeedRewrite reports whether a statement logs its cascades and either changes several tables or
// deletes rows. It is called for every transaction.
func mayNeedRewrite(events []byte) bool {
	first := uint64(0) // the table of the statement's first rows
	for len(events) > 0 {
		h, err := binlog.ParseHeader(events)
		if err != nil || int(h.Size) > len(events) {
			return false
		}
		if r, ok := readRowsHead(h.Type, events[:h.Size]); ok {
			switch {
			case r.flags&rowsCascades == 0:
				return false
			case first != 0 && first != r.table, h.Type == binlog.DeleteRows:
				return true
			case r.flags&rowsEnd != 0:
				first = 0
			default:
				first = r.table
			}
		}
		events = events[h.Size:]
	}
	return false
}

// rowsHead holds the first fields of the body of a row event.
type rowsHead struct {
	table uint64
	flags uint16
}

const rowsHeadEnd = binlog.HeaderSize + 8

func isRows(kind binlog.Type) bool {
	return kind == binlog.WriteRows || kind == binlog.UpdateRows || kind == binlog.DeleteRows || kind == binlog.PartialUpdateRows
}

// readRowsHead reports false for an event of another type, or one that is truncated.
func readRowsHead(kind binlog.Type, event []byte) (rowsHead, bool) {
	if isRows(kind) {
		c := wire.Cursor{Rest: event[binlog.HeaderSize:]}
		return rowsHead{table: readTableID(&c), flags: c.U16()}, len(event) >= rowsHeadEnd+binlog.ChecksumSize
	}
	return rowsHead{}, false
}

// unzip returns the shared decoder for compressed transactions of up to maxUnpacked bytes. It is
// safe for concurrent use.
var unzip = sync.OnceValue(func() *zstd.Decoder {
	d, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true), zstd.WithDecoderMaxMemory(maxUnpacked))
	if err != nil {
		panic("rowevent: create a zstd reader: " + err.Error()) // the options are invalid
	}
	return d
})

// unpack returns the events of a transaction payload with checksums; nil if it cannot be read, or is
// too large.
func unpack(event []byte) []byte {
	h, err := binlog.ParseHeader(event)
	if err != nil || int(h.Size) != len(event) || !binlog.Verify(event) {
		return nil
	}
	compression, inside, err := binlog.ParsePayload(event[binlog.HeaderSize : len(event)-binlog.ChecksumSize])
	if err == nil && compression == binlog.Zstd {
		inside, err = unzip().DecodeAll(inside, nil)
	}
	var events []byte
	for err == nil && len(inside) > 0 {
		if h, err = binlog.ParseHeader(inside); err != nil || int(h.Size) > len(inside) {
			return nil
		}
		events = binlog.AppendEvent(events, h, inside[binlog.HeaderSize:h.Size], 0)
		inside = inside[h.Size:]
	}
	return events
}
