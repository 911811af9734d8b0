package consistency

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/platform/retry"
)

// extent is a chunk together with the definition of its table on one server.
type extent struct {
	table.Definition
	filter   table.Filter
	checksum string // the expression for a row's checksum
	shape    uint32
	computed string // checksum of the column expressions; see Sum.Computed
}

// extentOf reads the table definition for a chunk of table rows (Chunk.Rule is empty). If the rows
// cannot be read, for example because the table is missing, extentOf returns a nonzero Sum that
// gives the reason. The caller reports that Sum in place of the chunk's checksum.
func extentOf(ctx context.Context, s Session, p Chunk) (extent, Sum, error) {
	return (&reader{Session: s}).extent(ctx, p)
}

// extentIn combines a chunk with the already loaded definition of its table. If the chunk's rows
// cannot be read, extentIn returns a nonzero Sum that gives the reason. The caller reports that Sum
// in place of the chunk's checksum.
func extentIn(d table.Definition, p Chunk) (extent, Sum) {
	if p.Checksum < 0 || p.Checksum > table.LatestChecksum {
		return extent{}, Sum{Unknown: fmt.Sprintf("this release does not support checksum version %d", p.Checksum)}
	}
	stored := d.Stored()
	if len(stored) == 0 {
		return extent{}, Sum{Missing: true}
	}
	shape := crc32.NewIEEE()
	for _, c := range stored {
		fmt.Fprintf(shape, "%q %q %q %d\n", c.Name, c.Type, c.Collation, c.Key)
	}
	for _, k := range p.Key {
		if !slices.ContainsFunc(stored, func(c table.Column) bool { return c.Name == k }) {
			return extent{}, Sum{Shape: shape.Sum32(), Unknown: keyChanged}
		}
	}
	return extent{d, p.Filter(), d.RowChecksum(p.Checksum), shape.Sum32(), expressions(d)}, Sum{}
}

// having returns a filter that selects the chunk's rows whose checksum is in the given list.
func (e extent) having(sums []uint64) table.Filter {
	var list []string
	for _, sum := range sums {
		list = append(list, strconv.FormatUint(sum, 10))
	}
	f := e.filter
	f.Where += " AND " + e.checksum + " IN (" + cmp.Or(strings.Join(list, ","), "NULL") + ")"
	return f
}

// expressions returns the checksum of a table's column expressions, in the format of Sum.Computed.
func expressions(d table.Definition) string {
	var text []byte
	for _, c := range d.Columns {
		if c.Expression != "" {
			// Remove backticks, because quoting depends on sql_quote_show_create.
			text = fmt.Appendf(text, "%q %q\n", c.Name, strings.ReplaceAll(c.Expression, "`", ""))
		}
	}
	if text == nil {
		return ""
	}
	return fmt.Sprintf("%s/unquoted %08x", d.Version, crc32.ChecksumIEEE(text))
}

// ChunkChecksum computes the checksum of a chunk of ordinary table rows. If the server rejects the
// query, usually because of DDL since the snapshot, ChunkChecksum returns an unknown checksum
// rather than an error.
func ChunkChecksum(ctx context.Context, s Session, p Chunk) (Sum, error) {
	return (&reader{Session: s}).sum(ctx, p)
}

// extent combines a chunk with the definition of its table, as extentOf does. It reads the
// definition only once for consecutive chunks of the same table.
func (r *reader) extent(ctx context.Context, p Chunk) (extent, Sum, error) {
	if r.definition.Name != table.Name(p.Table) {
		d, err := describe(ctx, r, p.Table)
		if err != nil {
			return extent{}, Sum{}, err
		}
		r.definition = d
	}
	e, sum := extentIn(r.definition, p)
	return e, sum, nil
}

// sum implements ChunkChecksum.
func (r *reader) sum(ctx context.Context, p Chunk) (Sum, error) {
	e, sum, err := r.extent(ctx, p)
	if err != nil || sum != (Sum{}) {
		return sum, err
	}
	rows, err := e.Sum(ctx, r, p.Checksum, e.filter)
	if refused, ok := errors.AsType[*mysql.MySQLError](err); ok {
		return unknownSum(refused), nil
	}
	return Sum{Shape: e.shape, Computed: e.computed, Rows: rows.Rows, Xor: rows.Xor, Add: rows.Add}, err
}

// sumAll computes the checksums of chunks. It pauses between chunks to stay within the given rate,
// in rows per second.
//
// If naming is true, the result also has a separate checksum for each account, schema object or
// index, up to a size limit. The master uses these checksums to report which one differs.
func (r *reader) sumAll(ctx context.Context, chunks []Chunk, rate int, naming bool) (Result, error) {
	res, budget := Result{}, maxNamesBytes
	locked := map[Table]bool{}
	r.definition = table.Definition{}
	for i, p := range chunks {
		began := time.Now()
		var sum Sum
		var names []Named
		err := errLocked
		if !locked[p.Table] {
			err = r.read(ctx, p.Table, func() (err error) {
				if p.Rule != "" {
					sum, names, err = sumRule(ctx, r, p)
				} else {
					sum, err = r.sum(ctx, p)
				}
				return err
			})
		}
		if errors.Is(err, errLocked) {
			sum, locked[p.Table] = Sum{Unknown: tableLocked}, true
		} else if err != nil {
			return res, err
		}
		res.Sums = append(res.Sums, sum)
		if naming && p.Rule != "" && sum.Unknown == "" {
			if budget -= sizeOf(names); budget >= 0 {
				if res.Named == nil {
					res.Named = map[int][]Named{}
				}
				res.Named[i] = names
			}
		}
		pause := time.Duration(sum.Rows)*time.Second/time.Duration(max(rate, 1)) - time.Since(began)
		// Do not pause after the last chunk, or after a chunk of accounts, definitions or index
		// entries. The average rate stays within the limit without these pauses, because the master
		// waits before it starts the next round.
		if i == len(chunks)-1 || p.Rule != "" {
			continue
		}
		if err := retry.Sleep(ctx, pause); err != nil {
			return res, err
		}
	}
	return res, nil
}
