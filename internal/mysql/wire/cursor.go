package wire

import (
	"bytes"
	"encoding/binary"
)

// Cursor reads fields from a payload. After a truncated or invalid field, Bad is set and every read
// returns zero.
type Cursor struct {
	Rest []byte
	Bad  bool
}

// Bytes reads n bytes. The result aliases the payload.
func (c *Cursor) Bytes(n int) []byte {
	if c.Bad || n < 0 || n > len(c.Rest) {
		c.Bad = true
		return nil
	}
	b := c.Rest[:n]
	c.Rest = c.Rest[n:]
	return b
}

// U8 reads a byte.
func (c *Cursor) U8() byte {
	if b := c.Bytes(1); b != nil {
		return b[0]
	}
	return 0
}

// U16 reads two bytes.
func (c *Cursor) U16() uint16 {
	if b := c.Bytes(2); b != nil {
		return binary.LittleEndian.Uint16(b)
	}
	return 0
}

// U32 reads four bytes.
func (c *Cursor) U32() uint32 {
	if b := c.Bytes(4); b != nil {
		return binary.LittleEndian.Uint32(b)
	}
	return 0
}

// CString reads a NUL-terminated string, and returns it without the NUL.
func (c *Cursor) CString() []byte {
	i := bytes.IndexByte(c.Rest, 0)
	if c.Bad || i < 0 {
		c.Bad = true
		return nil
	}
	return c.Bytes(i + 1)[:i]
}

// LastString reads a string that ends at a NUL or at the end of the payload.
func (c *Cursor) LastString() []byte {
	if i := bytes.IndexByte(c.Rest, 0); i >= 0 {
		return c.CString()
	}
	return c.Bytes(len(c.Rest))
}

// Lenenc reads a length-encoded integer. A value up to 250 is a single byte. A larger value is the
// prefix 0xfc, 0xfd or 0xfe, followed by 2, 3 or 8 bytes.
func (c *Cursor) Lenenc() uint64 {
	first := c.U8()
	size := 0
	switch first {
	case 0xfc:
		size = 2
	case 0xfd:
		size = 3
	case 0xfe:
		size = 8
	case 0xfb, 0xff:
		c.Bad = true
		return 0
	default:
		return uint64(first)
	}
	var v uint64
	for i, x := range c.Bytes(size) {
		v |= uint64(x) << (8 * i)
	}
	return v
}

// LenencBytes reads a length-encoded string.
func (c *Cursor) LenencBytes() []byte {
	n := c.Lenenc()
	if n > uint64(len(c.Rest)) {
		c.Bad = true
		return nil
	}
	return c.Bytes(int(n))
}

// Field reads one field of a result row. The second result is false if the field is NULL.
func (c *Cursor) Field() (value []byte, ok bool) {
	if len(c.Rest) > 0 && c.Rest[0] == MarkNULL {
		c.U8()
		return nil, false
	}
	return c.LenencBytes(), !c.Bad
}

// AppendLenenc appends a length-encoded integer.
func AppendLenenc(b []byte, n uint64) []byte {
	switch {
	case n < 0xfb:
		return append(b, byte(n))
	case n < 1<<16:
		return append(b, 0xfc, byte(n), byte(n>>8))
	case n < 1<<24:
		return append(b, 0xfd, byte(n), byte(n>>8), byte(n>>16))
	}
	return binary.LittleEndian.AppendUint64(append(b, 0xfe), n)
}

// AppendString appends a length-encoded string.
func AppendString[T string | []byte](b []byte, s T) []byte {
	return append(AppendLenenc(b, uint64(len(s))), s...)
}
