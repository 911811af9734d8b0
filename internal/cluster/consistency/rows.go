package consistency

import (
	"context"
	"database/sql"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/mysql/sqltext"
)

// The limits of what a master gives of one piece for a repair.
const (
	// maxGiven bounds the encoded rows. A piece of more is cut smaller; one row may be
	// larger, up to maxRow.
	maxGiven = 64 << 20
	maxRow   = 512 << 20
	// maxSums bounds the rows whose checksums are given.
	maxSums = 700_000
)

// RowSums are the checksums of the rows of a piece, one for each row, in no order.
type RowSums struct {
	Sum  Sum    `json:"sum"`
	Each []byte `json:"each"` // u32 each, little-endian
	// Columns are the definitions of those that are computed, or have an expression as
	// default, as SHOW CREATE TABLE writes them.
	Columns map[string]string `json:"columns,omitempty"`
}

func (r *RowSums) list() []uint32 {
	list := make([]uint32, 0, len(r.Each)/4)
	for b := r.Each; len(b) >= 4; b = b[4:] {
		list = append(list, binary.LittleEndian.Uint32(b))
	}
	return list
}

func encodeSums(list []uint32) []byte {
	b := make([]byte, 0, 4*len(list))
	for _, s := range list {
		b = binary.LittleEndian.AppendUint32(b, s)
	}
	return b
}

// SumEach returns the checksum of each row of a piece, with the Sum that SumUp finds.
func SumEach(ctx context.Context, s Session, p Piece) (RowSums, error) {
	e, sum, err := extentOf(ctx, s, p)
	if err != nil || sum != (Sum{}) {
		return RowSums{Sum: sum}, err
	}
	out := RowSums{Sum: Sum{Shape: e.shape, Computed: e.computed}}
	add := uint64(0)
	err = each(ctx, s, "SELECT "+rowSum(e.cols)+" FROM "+e.from()+" WHERE "+e.where+" LIMIT "+strconv.Itoa(maxSums+1), e.args, func(rows *sql.Rows) error {
		var c uint32
		if err := rows.Scan(&c); err != nil {
			return err
		}
		out.Each = binary.LittleEndian.AppendUint32(out.Each, c)
		out.Sum.Rows++
		out.Sum.Xor ^= uint64(c)
		add += uint64(c)
		return nil
	})
	out.Sum.Add = strconv.FormatUint(add, 10)
	var refused *mysql.MySQLError
	switch {
	case errors.As(err, &refused):
		return RowSums{Sum: Sum{Unknown: refused.Error()}}, nil
	case err != nil:
		return out, fmt.Errorf("sum up the rows of %v: %w", p.Table, err)
	case out.Sum.Rows > maxSums:
		return RowSums{Sum: Sum{Unknown: fmt.Sprintf("it has more than %d rows", maxSums)}}, nil
	}
	return out, nil
}

// each calls f for each row of a query.
func each(ctx context.Context, s Session, query string, args []any, f func(*sql.Rows) error) error {
	rows, err := s.QueryContext(ctx, query, args...)
	if err != nil {
		return err
	}
	defer rows.Close() //nolint:errcheck // rows.Err says it
	for rows.Next() {
		if err := f(rows); err != nil {
			return err
		}
	}
	return rows.Err()
}

// errLarge says that the rows of a piece are too large to be given at once.
var errLarge = errors.New("the rows that differ are too large for one step")

// Rows returns the rows of a piece that have one of some checksums: for each one its
// checksum, u32 little-endian, and each column that is stored, in order: its length and
// one as a uvarint, 0 for NULL, and its bytes; see column.read.
func Rows(ctx context.Context, s Session, p Piece, sums []uint32) ([]byte, error) {
	e, sum, err := extentOf(ctx, s, p)
	if err != nil {
		return nil, err
	}
	if sum != (Sum{}) {
		return nil, fmt.Errorf("read rows of %v: it was changed", p.Table)
	}
	read := []string{rowSum(e.cols)}
	for _, c := range e.cols {
		read = append(read, c.read())
	}
	values := make([]sql.RawBytes, len(read))
	into := make([]any, len(read))
	for i := range values {
		into[i] = &values[i]
	}
	var b []byte
	err = each(ctx, s, "SELECT "+strings.Join(read, ", ")+" FROM "+e.from()+" WHERE "+e.where+" AND "+rowSum(e.cols)+" IN ("+decimals(sums)+")", e.args, func(rows *sql.Rows) error {
		if err := rows.Scan(into...); err != nil {
			return err
		}
		c, err := strconv.ParseUint(string(values[0]), 10, 32)
		if err != nil {
			return err
		}
		before := len(b)
		b = binary.LittleEndian.AppendUint32(b, uint32(c))
		for _, v := range values[1:] {
			if v == nil {
				b = append(b, 0)
				continue
			}
			b = append(binary.AppendUvarint(b, uint64(len(v))+1), v...)
		}
		if before > 0 && len(b) > maxGiven || len(b) > maxRow {
			return errLarge
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("read rows of %v: %w", p.Table, err)
	}
	return b, nil
}

// given is a row as Rows encodes it.
type given struct {
	sum    uint32
	values [][]byte // nil: NULL
}

// decodeRows reads what Rows returned for a table of so many columns. The values point
// into b.
func decodeRows(b []byte, columns int) ([]given, error) {
	var list []given
	for len(b) > 0 {
		if len(b) < 4 {
			return nil, errors.New("decode rows: cut short")
		}
		g := given{sum: binary.LittleEndian.Uint32(b), values: make([][]byte, columns)}
		b = b[4:]
		for i := range g.values {
			n, size := binary.Uvarint(b)
			if size <= 0 || n > uint64(len(b)-size)+1 {
				return nil, errors.New("decode rows: cut short")
			}
			b = b[size:]
			if n > 0 {
				g.values[i] = b[: n-1 : n-1]
				b = b[n-1:]
			}
		}
		list = append(list, g)
	}
	return list, nil
}

func decimals(sums []uint32) string {
	b := make([]byte, 0, 11*len(sums))
	for i, s := range sums {
		if i > 0 {
			b = append(b, ',')
		}
		b = strconv.AppendUint(b, uint64(s), 10)
	}
	return string(b)
}

// opaque are columns whose values travel in the server's own form.
var opaque = []string{"geometry", "point", "linestring", "polygon", "multipoint", "multilinestring", "multipolygon", "geomcollection", "geometrycollection", "vector"}

// read is the expression of what travels of a column: its text in UTF-8, or its bytes.
func (c column) read() string {
	col := sqltext.Name(c.name)
	switch {
	case c.kind == "enum" || c.kind == "set" || c.kind == "bit":
		return "CAST(CAST(" + col + " AS UNSIGNED) AS BINARY)"
	case c.kind == "float":
		return "CAST(CAST(" + col + " AS DOUBLE) AS BINARY)" // FLOAT itself is rounded to six digits
	case c.kind == "json":
		return "CAST(CONVERT(" + col + " USING utf8mb4) AS BINARY)"
	case slices.Contains(opaque, c.kind):
		return col
	}
	return "CAST(" + col + " AS BINARY)"
}

// write is the expression that makes of a parameter with what read has given the column's
// value.
func (c column) write() string {
	charset, _, _ := strings.Cut(c.collation, "_")
	switch {
	case c.kind == "enum" || c.kind == "set" || c.kind == "bit":
		return "CAST(CONVERT(CAST(? AS BINARY) USING utf8mb4) AS UNSIGNED)"
	case c.kind == "json":
		return "CAST(CONVERT(CAST(? AS BINARY) USING utf8mb4) AS JSON)"
	case charset != "" && charset != "binary":
		return "CONVERT(CAST(? AS BINARY) USING " + charset + ")"
	case large[c.kind] || raws[c.kind]:
		return "CAST(? AS BINARY)"
	}
	return "CONVERT(CAST(? AS BINARY) USING utf8mb4)" // numbers and times, of their text
}

// arg is the parameter of write.
func (c column) arg(v []byte) any {
	if v == nil {
		return nil
	}
	if c.kind == "timestamp" && !strings.HasPrefix(string(v), "0000") {
		return append(slices.Clip(slices.Clone(v)), "+00:00"...) // whatever the session's time zone is
	}
	return v
}
