package table

import (
	"bytes"
	"context"
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

const (
	// maxLiteral is the size in bytes above which a value is sent as a statement parameter. A
	// hexadecimal literal is twice as large as its value, and could therefore exceed
	// max_allowed_packet.
	maxLiteral = 32 << 10
	// statementBytes is the size at which Write starts another statement.
	statementBytes = 1 << 20
)

// Verb selects what Write does with a duplicate key.
type Verb string

// Insert fails on a duplicate key; Replace removes the existing row.
const (
	Insert  Verb = "INSERT"
	Replace Verb = "REPLACE"
)

// Write adds rows to the table with one or more statements. The server computes generated columns
// with the current session variables; see Planner.
func (d Definition) Write(ctx context.Context, s Session, verb Verb, rows []Row) error {
	columns := d.Stored()
	head := string(verb) + " INTO " + d.Name.Quoted() + " (" + strings.Join(d.assignable(), ", ") + ") VALUES "
	for len(rows) > 0 {
		var b statement
		for prefix := head; len(rows) > 0 && len(b.text)+b.argBytes < statementBytes; prefix, rows = ",", rows[1:] {
			b.add(prefix)
			if err := b.row(columns, rows[0]); err != nil {
				return err
			}
		}
		if _, err := s.ExecContext(ctx, string(b.text), b.args...); err != nil {
			return err
		}
	}
	return nil
}

// assignable returns the quoted names of the columns that are not generated.
func (d Definition) assignable() []string {
	var names []string
	for _, c := range d.Columns {
		if !c.Generated {
			names = append(names, sqltext.Name(c.Name))
		}
	}
	return names
}

// statement builds SQL text and its parameters. It validates or encodes every value, because values
// are untrusted input.
type statement struct {
	text     []byte
	args     []any
	argBytes int
	// canonical makes equal values produce identical SQL text, and disables statement parameters.
	canonical bool
}

func (b *statement) add(parts ...string) {
	for _, part := range parts {
		b.text = append(b.text, part...)
	}
}

func (b *statement) row(columns []Column, row Row) error {
	b.add("(")
	separator := ""
	for i, c := range columns {
		if c.Generated {
			continue
		}
		b.add(separator)
		if err := b.value(c, row[i]); err != nil {
			return err
		}
		separator = ","
	}
	b.add(")")
	return nil
}

func (b *statement) value(c Column, v []byte) (err error) {
	if v == nil {
		b.add("NULL")
		return nil
	}
	switch c.class() {
	case classNumber, classBit, classEnum:
		err = b.number(v)
	case classFloat:
		err = b.double(v)
	case classTemporal:
		err = b.temporal(v, "")
	case classTimestamp:
		err = b.temporal(v, utcOffset(v))
	case classString, classText, classBlob:
		b.binary(v)
	case classOpaque:
		b.opaque(v)
	case classJSON:
		err = b.document(v)
	default:
		err = fmt.Errorf("unsupported data type %s", c.DataType)
	}
	if err != nil {
		return fmt.Errorf("column %s: %w: %w", sqltext.Name(c.Name), ErrInexact, err)
	}
	return nil
}

// utcOffset returns the suffix that makes a TIMESTAMP literal independent of the session time zone.
// A zero date cannot have a suffix.
func utcOffset(v []byte) string {
	if bytes.HasPrefix(v, []byte("0000")) {
		return ""
	}
	return "+00:00"
}

func consistsOf(v []byte, characters string) bool {
	return len(v) > 0 && len(bytes.TrimLeft(v, characters)) == 0
}

func (b *statement) number(v []byte) error {
	if !consistsOf(bytes.TrimPrefix(v, []byte("-")), "0123456789.") {
		return fmt.Errorf("invalid number %.40q", v)
	}
	b.text = append(b.text, v...)
	return nil
}

func (b *statement) double(v []byte) error {
	f, err := strconv.ParseFloat(string(v), 64)
	if err != nil || !consistsOf(v, "0123456789.e+-") {
		return fmt.Errorf("invalid floating-point number %.40q", v)
	}
	b.text = strconv.AppendFloat(b.text, f, 'e', -1, 64)
	return nil
}

func (b *statement) temporal(v []byte, offset string) error {
	if !consistsOf(v, "0123456789-:. ") {
		return fmt.Errorf("invalid date or time %.40q", v)
	}
	b.add("'", string(v), offset, "'")
	return nil
}

// binary adds a binary string. The server stores such a string without conversion, whatever the
// column's character set is.
func (b *statement) binary(v []byte) {
	if len(v) > maxLiteral && !b.canonical {
		b.add("CAST(? AS BINARY)")
		b.args, b.argBytes = append(b.args, v), b.argBytes+len(v)
		return
	}
	b.add("x'")
	b.text = hex.AppendEncode(b.text, v)
	b.add("'")
}

func (b *statement) utf8(v []byte) {
	b.add("CONVERT(")
	b.binary(v)
	b.add(" USING utf8mb4)")
}

// opaque adds a spatial value or a vector to the statement. The server does not accept an empty
// literal for these types, so an empty value is written as DEFAULT. That gives the same value,
// because an empty value occurs only as the implicit default of a NOT NULL column.
func (b *statement) opaque(v []byte) {
	if len(v) == 0 {
		b.add("DEFAULT")
		return
	}
	b.binary(v)
}
