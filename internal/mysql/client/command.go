package client

import (
	"fmt"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// Send sends a command packet. The first byte of the payload is the command code. The caller reads
// the response.
func (c *Conn) Send(command []byte) error {
	c.seq = 0
	return c.writePacket(command)
}

// SendText is like Send for a command with one text argument, such as COM_QUERY or COM_INIT_DB.
func (c *Conn) SendText(code byte, text string) error {
	p := []byte{code}
	if code == wire.ComQuery && c.capabilities&wire.CapQueryAttributes != 0 {
		p = append(p, 0, 1) // no query attributes, one parameter set
	}
	return c.Send(append(p, text...))
}

// Do sends a command, and reads the server's OK response.
func (c *Conn) Do(command []byte) error {
	if err := c.Send(command); err != nil {
		return err
	}
	return c.readOK()
}

func (c *Conn) readOK() error {
	p, err := c.ReadPacket()
	if err == nil && p[0] != wire.MarkOK {
		return fmt.Errorf("packet %#x, want OK: %w", p[0], ErrProtocol)
	}
	return err
}

// Exec runs a statement that returns no result set.
func (c *Conn) Exec(sql string) error {
	return c.query(sql, c.readOK)
}

// QueryRow runs a statement and returns its first row, with NULL as an empty string. An empty result
// is an error. It requires the result set format that Handshake negotiates.
func (c *Conn) QueryRow(sql string) (row []string, err error) {
	err = c.query(sql, func() (err error) {
		row, err = c.readFirstRow()
		return err
	})
	return row, err
}

func (c *Conn) query(sql string, readResponse func() error) error {
	err := c.SendText(wire.ComQuery, sql)
	if err == nil {
		err = readResponse()
	}
	if err != nil {
		return fmt.Errorf("run %.120q: %w", sql, err)
	}
	return nil
}

// readFirstRow reads a whole result set, and returns only its first row.
func (c *Conn) readFirstRow() ([]string, error) {
	var first []string
	_, err := c.ReadResult(func(p []byte, columns []Column) error {
		if first != nil {
			return nil
		}
		values, ok := ParseRow(p, columns, false)
		if !ok {
			return fmt.Errorf("parse row: %w", ErrProtocol)
		}
		for _, v := range values {
			first = append(first, string(v))
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	if first == nil {
		return nil, fmt.Errorf("no rows: %w", ErrProtocol)
	}
	return first, nil
}
