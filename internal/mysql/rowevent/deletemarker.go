package rowevent

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
)

// rowsFlagsAt is the offset of the low byte of the flags in a row event.
const rowsFlagsAt = rowsHeadEnd - 2

// DeleteMarker prevents a replica from cascading deletions that the source did not cascade. To
// "mark" a row event is to set the flag that disables foreign key checks and cascades.
//
// In MySQL 9.7, a REPLACE of a parent row that keeps the referenced key does not change the child
// rows. However, it is logged as a deletion and an insertion, and a replica would cascade that
// deletion. REPLACE and DELETE IGNORE can also leave rows without a parent, which a replica would
// reject.
//
// DeleteMarker therefore marks each DELETE event, and the later INSERT events of the same
// statement. It does so only if the source logs the row changes that cascades make, as MySQL 9.6
// and later do.
//
// DeleteMarker reads a stream of events in constant memory. The zero value expects the start of an
// event.
type DeleteMarker struct {
	header [binlog.HeaderSize]byte
	at     int // offset in the current event
	// The fields logged and marked are running CRC32 values of the event, from its flags onward.
	// The field logged covers the original bytes, and the field marked covers the bytes with the
	// flag set. Because a CRC is linear, the new checksum is the original checksum XOR logged XOR
	// marked. A corrupt event thus stays invalid, whereas recomputing the checksum would hide the
	// corruption.
	logged, marked uint32
	deleted        bool // the current statement has deleted rows
}

// Mark processes the next chunk of the stream, which may end in the middle of an event. It returns
// the chunk itself, or a modified copy.
func (m *DeleteMarker) Mark(part []byte) (out []byte, changed bool) {
	out = part
	for i := 0; i < len(part); {
		n, flip := m.next(part[i:])
		if flip != 0 {
			if !changed {
				out, changed = bytes.Clone(part), true
			}
			out[i] ^= flip
		}
		i += n
		if m.at += n; m.at >= max(m.size(), binlog.HeaderSize) {
			*m = DeleteMarker{deleted: m.deleted}
		}
	}
	return out, changed
}

func (m *DeleteMarker) size() int { return int(binary.LittleEndian.Uint32(m.header[9:])) }

// next processes the first n bytes of b, which all belong to the current event. The caller must XOR
// the first of these bytes with flip, which sets the flag or updates a byte of the checksum.
func (m *DeleteMarker) next(b []byte) (n int, flip byte) {
	checksumAt := m.size() - binlog.ChecksumSize
	kind := binlog.Type(m.header[4])
	rows := kind.IsRows() && checksumAt >= rowsHeadEnd
	switch {
	case m.at < binlog.HeaderSize:
		return copy(m.header[m.at:], b), 0
	case rows && m.at < rowsFlagsAt:
		return min(len(b), rowsFlagsAt-m.at), 0
	case rows && m.at == rowsFlagsAt && m.enter(kind, b[0]):
		m.logged, m.marked = crc32.ChecksumIEEE(b[:1]), crc32.ChecksumIEEE([]byte{b[0] | rowsNoForeignKeys})
		return 1, rowsNoForeignKeys
	case m.logged == m.marked:
		return min(len(b), m.size()-m.at), 0
	case m.at < checksumAt:
		b = b[:min(len(b), checksumAt-m.at)]
		m.logged, m.marked = crc32.Update(m.logged, crc32.IEEETable, b), crc32.Update(m.marked, crc32.IEEETable, b)
		return len(b), 0
	}
	return 1, byte((m.logged ^ m.marked) >> (8 * (m.at - checksumAt)))
}

// enter is called for each row event. It reports whether foreign key checks must be disabled in
// that event, and remembers whether the current statement has deleted rows.
func (m *DeleteMarker) enter(kind binlog.Type, flags byte) bool {
	affected := kind == binlog.DeleteRows || (kind == binlog.WriteRows && m.deleted)
	m.deleted = (m.deleted || kind == binlog.DeleteRows) && flags&rowsEnd == 0
	return affected && flags&(rowsCascades|rowsNoForeignKeys) == rowsCascades
}
