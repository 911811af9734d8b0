package binlog

import (
	"encoding/binary"
	"hash/crc32"
	"math/bits"
)

// The offsets of the server ID and of the end position in an event header.
const serverIDAt, posAt = 5, 13

// SetLogPos sets the end position (end_log_pos) in an event's header, and returns the value to XOR
// into the event's CRC32. It does not need the event's body. The checksum is adjusted rather than
// recomputed, so corruption in the body remains detectable.
func SetLogPos(head []byte, pos uint32) (checksum uint32) { return setField(head, posAt, pos) }

// SetServerID sets the server ID in an event's header. Like SetLogPos, it returns the value to XOR
// into the event's CRC32.
func SetServerID(head []byte, id uint32) (checksum uint32) { return setField(head, serverIDAt, id) }

func setField(head []byte, at uint64, value uint32) (checksum uint32) {
	le := binary.LittleEndian
	old, size := le.Uint32(head[at:]), le.Uint32(head[9:])
	le.PutUint32(head[at:], value)
	// Compute how the change affects the checksum. CRC32 is linear: for two events of the same
	// size, the XOR of their checksums is the checksum of the XOR of their bytes. The old and the
	// new event differ only in this field. The XOR of their bytes is therefore old^value, followed
	// by zeros up to the checksum.
	diff := le.AppendUint32(nil, old^value)
	sum := ^crc32.Update(^uint32(0), crc32.IEEETable, diff)
	return timesX(sum, 8*(uint64(size)-at-4-ChecksumSize))
}

// timesX multiplies a CRC32 by x^n, which gives the checksum after n more zero bits. The most
// significant bit of a CRC32 is the coefficient of x^0.
func timesX(sum uint32, n uint64) uint32 {
	for ; n != 0; n &= n - 1 {
		sum = product(sum, powers[bits.TrailingZeros64(n)])
	}
	return sum
}

// powers holds the polynomials x^1, x^2, x^4, x^8 and so on, modulo the CRC32 polynomial. There are
// enough of them for timesX to handle the largest event.
var powers = func() (p [36]uint32) {
	p[0] = 1 << 30
	for i := 1; i < len(p); i++ {
		p[i] = product(p[i-1], p[i-1])
	}
	return p
}()

// product multiplies two polynomials modulo the CRC32 polynomial.
func product(a, b uint32) uint32 {
	var p uint32
	for ; a != 0; a <<= 1 {
		if a>>31 != 0 {
			p ^= b
		}
		b = b>>1 ^ crc32.IEEE&-(b&1)
	}
	return p
}
