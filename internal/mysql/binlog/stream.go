package binlog

import (
	"encoding/binary"
	"hash/crc32"
	"iter"
)

// streamBuffer is the size, in bytes, of each write that StreamEvent makes.
const streamBuffer = 32 << 10

// StreamEvent writes an event whose body is the concatenation of parts, without assembling the
// event in memory. It iterates over the parts twice, and fills in the size and the CRC32.
func StreamEvent(write func([]byte) error, h Header, parts iter.Seq[[]byte]) error {
	size := HeaderSize + ChecksumSize
	for part := range parts {
		size += len(part)
	}
	h.Size = uint32(size)
	b := h.appendTo(make([]byte, 0, min(size, streamBuffer)))
	var sum uint32
	for part := range parts {
		if len(b)+len(part) > streamBuffer {
			sum = crc32.Update(sum, crc32.IEEETable, b)
			if err := write(b); err != nil {
				return err
			}
			b = b[:0]
		}
		b = append(b, part...)
	}
	return write(binary.LittleEndian.AppendUint32(b, crc32.Update(sum, crc32.IEEETable, b)))
}
