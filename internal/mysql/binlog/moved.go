package binlog

import (
	"encoding/binary"
	"hash/crc32"
	"math/bits"
)

// posAt is where an event's header has the position of the event's end.
const posAt = 13

// Move gives an event another end position. Head is its header, and checksum what has to be
// XORed to the CRC32 at its end. The bytes in between are not needed, and damage among them
// still shows: the checksum is carried over, not made anew.
func Move(head []byte, pos uint32) (checksum uint32) {
	le := binary.LittleEndian
	old, size := le.Uint32(head[posAt:]), le.Uint32(head[9:])
	le.PutUint32(head[posAt:], pos)
	// CRC32 is linear: the checksums of two events of one size differ by that of their
	// difference, which is the changed bytes with zeros behind them.
	diff := le.AppendUint32(nil, old^pos)
	sum := ^crc32.Update(^uint32(0), crc32.IEEETable, diff)
	return timesX(sum, 8*(uint64(size)-posAt-4-ChecksumSize))
}

// timesX multiplies a CRC32 by x to the n: it is the checksum with n zero bits behind. The
// highest bit is that of x to the 0.
func timesX(sum uint32, n uint64) uint32 {
	for ; n != 0; n &= n - 1 {
		sum = product(sum, powers[bits.TrailingZeros64(n)])
	}
	return sum
}

// powers are x to the 1, 2, 4, 8 and so on, enough for the largest event.
var powers = func() (p [36]uint32) {
	p[0] = 1 << 30
	for i := 1; i < len(p); i++ {
		p[i] = product(p[i-1], p[i-1])
	}
	return p
}()

// product multiplies two polynomials modulo that of CRC32.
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
