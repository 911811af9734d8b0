package consistency

import (
	"context"
	"database/sql"
	"encoding/binary"
	"errors"
	"fmt"
	"math/big"
	"slices"
	"strconv"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/mysql/table"
)

// Limits on what the master sends for the repair of one chunk.
const (
	// maxRowsBytes limits the total size of a chunk's encoded rows; a larger chunk is split. As an
	// exception, a single row may be as large as maxRow.
	maxRowsBytes = 64 << 20
	maxRow       = 512 << 20
	// maxSums limits the number of row checksums.
	maxSums = 700_000
)

// tooManyRows explains an unknown checksum: the chunk has more than maxSums rows.
var tooManyRows = fmt.Sprintf("it has more than %d rows", maxSums)

// RowSums holds the checksum of each row of a chunk, in no particular order.
type RowSums struct {
	Sum  Sum    `json:"sum"`
	Each []byte `json:"each"` // see encodeSums
	// Columns holds the definitions of generated columns and of columns with an expression default,
	// as SHOW CREATE TABLE prints them.
	Columns map[string]string `json:"columns,omitempty"`
}

// encodeSums appends row checksums as little-endian integers, whose width depends on the checksum
// version.
func encodeSums(b []byte, version table.Checksum, sums ...uint64) []byte {
	for _, sum := range sums {
		b = binary.LittleEndian.AppendUint64(b, sum)[:len(b)+version.Size()]
	}
	return b
}

func decodeSums(b []byte, version table.Checksum) (sums []uint64) {
	for encoded := range slices.Chunk(b, version.Size()) {
		sums = append(sums, decodeSum(encoded))
	}
	return sums
}

func decodeSum(encoded []byte) uint64 {
	var padded [8]byte
	copy(padded[:], encoded)
	return binary.LittleEndian.Uint64(padded[:])
}

// RowChecksums returns the checksum of each row of a chunk. It also returns the checksum of the whole
// chunk, as ChunkChecksum computes it.
func RowChecksums(ctx context.Context, s Session, p Chunk) (RowSums, error) {
	e, sum, err := extentOf(ctx, s, p)
	if err != nil || sum != (Sum{}) {
		return RowSums{Sum: sum}, err
	}
	out := RowSums{Sum: Sum{Shape: e.shape, Computed: e.computed}}
	var total, term big.Int
	err = table.Each(ctx, s, e.Select(e.checksum, e.filter)+" LIMIT "+strconv.Itoa(maxSums+1), e.filter.Args, func(rows *sql.Rows) error {
		var c uint64
		err := rows.Scan(&c)
		out.Each = encodeSums(out.Each, p.Checksum, c)
		out.Sum.Rows++
		out.Sum.Xor ^= c
		total.Add(&total, term.SetUint64(c))
		return err
	})
	out.Sum.Add = total.String()
	var refused *mysql.MySQLError
	switch {
	case errors.As(err, &refused):
		return RowSums{Sum: unknownSum(refused)}, nil
	case err != nil:
		return out, fmt.Errorf("compute the row checksums of %v: %w", p.Table, err)
	case out.Sum.Rows > maxSums:
		return RowSums{Sum: Sum{Unknown: tooManyRows}}, nil
	}
	return out, nil
}

// errLarge means that the differing rows of a chunk are too large to send for one repair.
var errLarge = errors.New("the rows that differ are too large for one step")

// Rows encodes the rows of a chunk that have one of the given checksums.
//
//	+----------------+--------------------------------------+-------+----
//	| checksum; see  | for each value of the table.Row:     | bytes | ...
//	| encodeSums     | uvarint of length + 1, or 0 for NULL |       |
//	+----------------+--------------------------------------+-------+----
func Rows(ctx context.Context, s Session, p Chunk, sums []uint64) ([]byte, error) {
	e, sum, err := extentOf(ctx, s, p)
	if err != nil {
		return nil, err
	}
	if sum != (Sum{}) {
		return nil, fmt.Errorf("read rows of %v: its definition has changed", p.Table)
	}
	var b []byte
	columns := e.Stored()
	err = e.Read(ctx, s, e.having(sums), func(row table.Row) error {
		checksum, err := strconv.ParseUint(string(row[len(columns)]), 10, 64)
		first := len(b) == 0
		b = encodeValues(encodeSums(b, p.Checksum, checksum), row[:len(columns)])
		if (!first && len(b) > maxRowsBytes) || len(b) > maxRow {
			return errLarge
		}
		return err
	}, e.checksum)
	if err != nil {
		return nil, fmt.Errorf("read rows of %v: %w", p.Table, err)
	}
	return b, nil
}

func encodeValues(b []byte, row table.Row) []byte {
	for _, v := range row {
		if v == nil {
			b = append(b, 0)
			continue
		}
		b = append(binary.AppendUvarint(b, uint64(len(v))+1), v...)
	}
	return b
}

var errTruncated = errors.New("decode rows: the data is truncated")

// decodeRows reads the result of Rows. Each row has its encoded checksum as an extra last value.
// The values point into b.
func decodeRows(b []byte, version table.Checksum, columns int) (rows []table.Row, err error) {
	for len(b) > 0 {
		if len(b) < version.Size() {
			return nil, errTruncated
		}
		row := make(table.Row, columns+1)
		row[columns], b = b[:version.Size()], b[version.Size():]
		for i := range columns {
			n, size := binary.Uvarint(b)
			if size <= 0 || n > uint64(len(b)-size)+1 {
				return nil, errTruncated
			}
			b = b[size:]
			if n > 0 {
				row[i], b = b[:n-1:n-1], b[n-1:]
			}
		}
		rows = append(rows, row)
	}
	return rows, nil
}
