package client

import (
	"fmt"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// maxColumns limits the number of columns in a result. A wider result is an error.
const maxColumns = 1 << 16

// Column describes a column of a result set.
type Column struct {
	Type, Decimals   byte
	Unsigned, Binary bool
}

// Result is the response to a statement, without its rows.
type Result struct {
	Columns  []Column // nil for an OK packet
	Status   uint16   // the status flags of an OK packet
	Warnings uint16
}

// ReadResult reads the response to a statement, and passes each row to a function; see ParseRow. If
// that function fails, the rest of the response remains unread. ReadResult requires the result set
// format that Handshake negotiates.
func (c *Conn) ReadResult(row func(payload []byte, columns []Column) error) (r Result, err error) {
	p, err := c.ReadPacket()
	if err != nil {
		return r, err
	}
	header := wire.Cursor{Rest: p}
	count := header.Lenenc()
	if header.Bad {
		return r, fmt.Errorf("parse the number of columns: %w", ErrProtocol)
	}
	if count == 0 {
		header.Lenenc() // affected rows
		header.Lenenc() // last insert ID
		return Result{Status: header.U16(), Warnings: header.U16()}, nil
	}
	if r.Columns, err = c.readColumns(count); err != nil {
		return r, err
	}
	for {
		if p, err = c.ReadPacket(); err != nil {
			return r, err
		}
		if wire.IsEOF(p) {
			end := wire.Cursor{Rest: p[1:]}
			r.Warnings = end.U16()
			return r, nil
		}
		if err := row(p, r.Columns); err != nil {
			return r, err
		}
	}
}

// readColumns reads column definitions, and the EOF packet after them.
func (c *Conn) readColumns(count uint64) (columns []Column, err error) {
	if count > maxColumns {
		return nil, fmt.Errorf("read %d columns: %w", count, ErrProtocol)
	}
	for range count {
		p, err := c.ReadPacket()
		if err != nil {
			return nil, err
		}
		columns = append(columns, parseColumn(p))
	}
	if count > 0 {
		_, err = c.ReadPacket()
	}
	return columns, err
}

// parseColumn decodes a column definition:
//
//	six strings | 0c | collation u16 | length u32 | type u8 | flags u16 | decimals u8
func parseColumn(p []byte) Column {
	const unsignedFlag = 0x20
	c := wire.Cursor{Rest: p}
	for range 6 {
		c.LenencBytes()
	}
	c.U8()
	column := Column{Binary: c.U16() == wire.BinaryCollation}
	c.U32()
	column.Type = c.U8()
	column.Unsigned = c.U16()&unsignedFlag != 0
	column.Decimals = c.U8()
	return column
}
