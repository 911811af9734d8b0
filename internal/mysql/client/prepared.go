package client

import (
	"encoding/binary"
	"fmt"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// Prepare prepares a statement. The response to COM_STMT_PREPARE begins with:
//
//	00 | statement ID u32 | columns u16 | parameters u16 | 00 | warnings u16
func (c *Conn) Prepare(text string) (id uint32, warnings uint16, err error) {
	if err := c.SendText(wire.ComStmtPrepare, text); err != nil {
		return 0, 0, err
	}
	p, err := c.ReadPacket()
	if err != nil {
		return 0, 0, err
	}
	header := wire.Cursor{Rest: p[1:]}
	id = header.U32()
	columns, params := header.U16(), header.U16()
	if header.Bad {
		return 0, 0, fmt.Errorf("parse the response to a prepare: %w", ErrProtocol)
	}
	for _, count := range []uint16{params, columns} {
		if _, err := c.readColumns(uint64(count)); err != nil {
			return 0, 0, err
		}
	}
	header.U8()
	return id, header.U16(), nil
}

// SendExecute executes a prepared statement on a connection without query attributes. The caller
// reads the result.
func (c *Conn) SendExecute(id uint32, params []wire.Parameter) error {
	return c.Send(executeCommand(id, params))
}

// CloseStatement discards a prepared statement. The server does not respond.
func (c *Conn) CloseStatement(id uint32) error {
	return c.Send(binary.LittleEndian.AppendUint32([]byte{wire.ComStmtClose}, id))
}

// executeCommand encodes COM_STMT_EXECUTE:
//
//	17 | statement ID u32 | flags u8 | 01 00 00 00 | NULL bitmap | 01 | types u16 | values
func executeCommand(id uint32, params []wire.Parameter) []byte {
	p := binary.LittleEndian.AppendUint32([]byte{wire.ComStmtExecute}, id)
	p = append(p, 0, 1, 0, 0, 0)
	if len(params) == 0 {
		return p
	}
	nulls := make([]byte, (len(params)+7)/8)
	var types, values []byte
	for i, param := range params {
		flags := byte(0)
		if param.Unsigned {
			flags = 0x80
		}
		types = append(types, param.Type, flags)
		if param.Null {
			nulls[i/8] |= 1 << (i % 8)
		} else {
			values = append(values, param.Value...)
		}
	}
	p = append(append(p, nulls...), 1)
	return append(append(p, types...), values...)
}
