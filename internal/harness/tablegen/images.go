package tablegen

import (
	"crypto/rand"
	"database/sql"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// Images returns the stored bytes of each row of a table, in hexadecimal and sorted. Virtual
// columns are omitted, and JSON documents are normalized by jsonImage.
//
// Images reads the bytes from row images in the binary log. It deletes all rows in an XA
// transaction, and runs XA PREPARE, which writes the deleted rows to the binary log. XA ROLLBACK
// then restores the rows. The server must run on this machine and have no other writers. The
// session needs administrative privileges.
func Images(t testing.TB, conn *sql.Conn, schema, name string) []string {
	t.Helper()
	var base, file, virtual, unused string
	var start int64
	scan := func(row *sql.Row, into ...any) {
		if err := row.Scan(into...); err != nil {
			t.Fatalf("read the row images of %s.%s: %v", schema, name, err)
		}
	}
	scan(conn.QueryRowContext(t.Context(), `SELECT @@log_bin_basename, GROUP_CONCAT(extra LIKE '%VIRTUAL%' ORDER BY ordinal_position SEPARATOR '')
		FROM information_schema.columns WHERE table_schema = ? AND table_name = ?`, schema, name), &base, &virtual)
	scan(conn.QueryRowContext(t.Context(), "SHOW BINARY LOG STATUS"), &file, &start, &unused, &unused, &unused)
	xid := "'" + rand.Text() + "'" // a follower may still be ending the transaction of its master's call
	Exec(t, conn, "SET SESSION binlog_row_image = FULL, binlog_transaction_compression = OFF", "XA START "+xid,
		"DELETE /*+ SET_VAR(foreign_key_checks = OFF) */ FROM "+qualified(schema, name))
	var deleted int
	scan(conn.QueryRowContext(t.Context(), "SELECT ROW_COUNT()"), &deleted)
	Exec(t, conn, "XA END "+xid, "XA PREPARE "+xid, "XA ROLLBACK "+xid)
	events, err := readFrom(filepath.Join(filepath.Dir(base), file), start)
	rows := deletedRows(events, name, virtual)
	if err != nil || len(rows) != deleted {
		t.Fatalf("found %d of the %d row images of %s.%s: %v", len(rows), deleted, schema, name, err)
	}
	slices.Sort(rows)
	return rows
}

func readFrom(path string, offset int64) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.NewSectionReader(f, offset, math.MaxInt32))
}

// RequireEqual fails the test unless two results of Images are equal.
func RequireEqual(t testing.TB, want, got []string) {
	t.Helper()
	if len(want) != len(got) {
		t.Fatalf("got %d rows, want %d", len(got), len(want))
	}
	for i := range want {
		if want[i] != got[i] {
			t.Fatalf("row %d differs:\n got %.300s\nwant %.300s", i, strings.Fields(got[i]), strings.Fields(want[i]))
		}
	}
}

// cursor consumes bytes written by the test's own server. It panics if the data is truncated.
type cursor []byte

func (c *cursor) take(n int) cursor {
	taken := (*c)[:n]
	*c = (*c)[n:]
	return taken
}

// number reads a little-endian integer.
func (c *cursor) number(size int) (n int) {
	for i, b := range c.take(size) {
		n |= int(b) << (8 * i)
	}
	return n
}

// packed reads a length-encoded integer below 65,536.
func (c *cursor) packed() int {
	if n := c.number(1); n < 251 {
		return n
	}
	return c.number(2)
}

func (c cursor) bit(i int) bool { return c[i/8]>>(i%8)&1 == 1 }

const (
	tableMapEvent   = 19
	deleteRowsEvent = 32
	eventHeader     = 19
	eventChecksum   = 4
)

// deletedRows decodes binary log events, and returns the rows that they delete from the named
// table. The argument named virtual has one character per column: '0' means that the column is not
// a virtual column.
func deletedRows(events cursor, name, virtual string) (rows []string) {
	var fields []field
	tableID := -1
	for len(events) > 0 {
		kind, size := events[4], events[9:]
		event := events.take(size.number(4))
		body := event[eventHeader : len(event)-eventChecksum]
		switch {
		case kind == tableMapEvent:
			id := body.number(6)
			body.take(2)                  // flags
			body.take(body.number(1) + 1) // schema
			if string(body.take(body.packed()+1)) == name+"\x00" {
				tableID, fields = id, readFields(body)
			}
		case kind == deleteRowsEvent && body.number(6) == tableID:
			body.take(2)                  // flags
			body.take(body.number(2) - 2) // extra data
			for present := body.take((body.packed() + 7) / 8); len(body) > 0; {
				rows = append(rows, readRow(&body, fields, present, virtual))
			}
		}
	}
	return rows
}

func readRow(body *cursor, fields []field, present cursor, virtual string) string {
	var logged []int
	for i := range fields {
		if present.bit(i) {
			logged = append(logged, i)
		}
	}
	nulls := body.take((len(logged) + 7) / 8)
	var values []string
	for n, i := range logged {
		value := "NULL"
		if !nulls.bit(n) {
			value = fields[i].read(body)
		}
		if i < len(virtual) && virtual[i] == '0' {
			values = append(values, value)
		}
	}
	return strings.Join(values, " ")
}

// field is the layout of a column value in a row image. A value either has a fixed size
// (field.size), or begins with a length prefix. field.length is the size of that prefix in bytes.
type field struct {
	size, length int
	json         bool
}

func (f field) read(body *cursor) string {
	value := body.take(f.size + body.number(f.length))
	if f.json && len(value) == 0 {
		value = cursor{4, 0} // the server reads an empty document as the literal null
	}
	if f.json {
		return jsonImage(value[0], value[1:])
	}
	return fmt.Sprintf("x%x", value)
}

func readFields(body cursor) (fields []field) {
	types := body.take(body.packed())
	metadata := body.take(body.packed())
	for _, fieldType := range types {
		fields = append(fields, readField(fieldType, &metadata))
	}
	return fields
}

// fixedSizes maps a column type code to its size in bytes. It covers the integer types, DATE and
// YEAR, as well as TIMESTAMP, DATETIME and TIME without fractional seconds.
var fixedSizes = map[byte]int{1: 1, 2: 2, 9: 3, 3: 4, 8: 8, 10: 3, 13: 1, 17: 4, 18: 5, 19: 3}

func readField(fieldType byte, metadata *cursor) field {
	switch fieldType {
	case 4, 5: // FLOAT, DOUBLE
		return field{size: metadata.number(1)}
	case 17, 18, 19: // TIMESTAMP, DATETIME, TIME
		return field{size: fixedSizes[fieldType] + (metadata.number(1)+1)/2}
	case 15: // VARCHAR
		return field{length: 1 + min(metadata.number(2)/256, 1)}
	case 16: // BIT
		return field{size: min(metadata.number(1), 1) + metadata.number(1)}
	case 246: // DECIMAL
		precision, scale := metadata.number(1), metadata.number(1)
		return field{size: decimalBytes(precision-scale) + decimalBytes(scale)}
	case 242, 245, 252, 255: // VECTOR, JSON, BLOB, GEOMETRY
		return field{length: metadata.number(1), json: fieldType == 245}
	case 254:
		switch realType, size := metadata.number(1), metadata.number(1); realType {
		case 247, 248: // ENUM, SET
			return field{size: size}
		case 254: // CHAR of up to 255 bytes
			return field{length: 1}
		}
		return field{length: 2}
	}
	return field{size: fixedSizes[fieldType]}
}

func decimalBytes(digits int) int { return digits/9*4 + (digits%9+1)/2 }
