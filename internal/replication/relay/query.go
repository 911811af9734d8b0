package relay

import (
	"fmt"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// exec runs a statement that has no rows.
func (w *framer) exec(sql string) error {
	if err := w.command(append([]byte{wire.ComQuery}, sql...)); err != nil {
		return err
	}
	return w.expectOK(sql)
}

// expectOK reads the answer to a command.
func (w *framer) expectOK(what string) error {
	b, err := w.read()
	switch {
	case err != nil:
		return err
	case len(b) > 0 && b[0] == wire.MarkOK:
		return nil
	case len(b) > 0 && b[0] == wire.MarkERR:
		return fmt.Errorf("run %q: %w", clipText(what), parseServerError(b))
	}
	return fmt.Errorf("run %q: %w", clipText(what), errProtocol)
}

// row runs a statement and returns its first row; NULL reads as empty.
func (w *framer) row(sql string) ([]string, error) {
	if err := w.command(append([]byte{wire.ComQuery}, sql...)); err != nil {
		return nil, err
	}
	b, err := w.read()
	if err != nil {
		return nil, err
	}
	if len(b) > 0 && b[0] == wire.MarkERR {
		return nil, fmt.Errorf("run %q: %w", clipText(sql), parseServerError(b))
	}
	c := wire.Cursor{Rest: b}
	columns := c.Lenenc()
	if c.Bad || columns == 0 || columns > 100 {
		return nil, fmt.Errorf("run %q: no rows: %w", clipText(sql), errProtocol)
	}
	for range columns + 1 { // the definitions and their end
		if _, err := w.read(); err != nil {
			return nil, err
		}
	}
	var first []string
	for n := 0; ; n++ {
		b, err := w.read()
		switch {
		case err != nil:
			return nil, err
		case wire.IsEOF(b):
			if first == nil {
				return nil, fmt.Errorf("run %q: no rows: %w", clipText(sql), errProtocol)
			}
			return first, nil
		case len(b) > 0 && b[0] == wire.MarkERR:
			return nil, fmt.Errorf("run %q: %w", clipText(sql), parseServerError(b))
		case n == 0:
			if first, err = parseRow(b, int(columns)); err != nil {
				return nil, fmt.Errorf("run %q: %w", clipText(sql), err)
			}
		}
	}
}

func parseRow(b []byte, columns int) ([]string, error) {
	row, c := make([]string, 0, columns), wire.Cursor{Rest: b}
	for range columns {
		v, _ := c.Field()
		row = append(row, string(v))
	}
	if c.Bad {
		return nil, fmt.Errorf("parse row: %w", errProtocol)
	}
	return row, nil
}

// answer sends a result of one column and one row.
func (w *framer) answer(column, value string) error {
	const typeVarString, length = 0xfd, 1024
	def := wire.AppendString(nil, "def")
	for _, s := range []string{"", "", "", column, ""} { // schema, table, its name, column, its name
		def = wire.AppendString(def, s)
	}
	def = append(def, 12, wire.CharsetUTF8MB4, 0, byte(length&0xff), length>>8, 0, 0, typeVarString, 0, 0, 0, 0, 0)
	eof := []byte{wire.MarkEOF, 0, 0, wire.StatusAutocommit, 0}
	for _, b := range [][]byte{{1}, def, eof, wire.AppendString(nil, value), eof} {
		if err := w.write(b); err != nil {
			return err
		}
	}
	return nil
}
