package consistency

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strconv"

	"github.com/phxsql/phxsql/internal/mysql/table"
)

// tooLarge is the reason for not comparing a table that would be one large chunk.
var tooLarge = fmt.Sprintf("it has more than %d rows and no key suitable for chunking", WholeRows)

// chunker divides one table into chunks.
type chunker struct {
	table.Definition
	key  chunkKey
	full chunkKey // key before throughPrefix
}

// newChunker returns nil if the table does not exist.
func newChunker(ctx context.Context, s Session, t Table, extended bool) (*chunker, error) {
	d, err := describe(ctx, s, t)
	if err != nil || len(d.Columns) == 0 {
		return nil, err
	}
	keys, err := readKeys(ctx, s, d)
	if err != nil {
		return nil, err
	}
	key := chooseKey(keys, extended)
	return &chunker{d, key.throughPrefix(), key}, nil
}

// NextOf returns the chunk of about size rows that follows a cursor, or the first one if the table
// has another key by now. The last chunk has no upper bound. It reports false if the table does not
// exist, or, with a reason, if it is large and has no suitable unique key.
func NextOf(ctx context.Context, s Session, from Cursor, size int) (p Chunk, ok bool, why string, err error) {
	c, err := newChunker(ctx, s, from.Table, true)
	if c == nil {
		return p, false, "", err
	}
	if c.key = c.full; c.key.partial { // callers hold the checksums of a chunk's rows in memory
		c.key = chunkKey{}
	}
	if p, _, err = c.next(ctx, s, from, size); err == nil && p.Large && p.After == nil && p.Through == nil {
		return p, false, tooLarge, nil
	}
	return p, err == nil, "", err
}

// next returns the chunk that follows a cursor, and an estimate of its rows.
func (c *chunker) next(ctx context.Context, s Session, from Cursor, size int) (p Chunk, rows int, err error) {
	p = Chunk{Table: from.Table, Checksum: table.LatestChecksum, Key: c.key.names()}
	if len(p.Key) > 0 {
		if p.Secondary = c.key.index != table.PrimaryKey; from.fits(c.key.parts) {
			p.After = from.After
		}
		if p.Through, err = c.bound(ctx, s, p, size); err != nil {
			return p, 0, fmt.Errorf("find the next chunk of %v: %w", p.Table, err)
		}
	}
	if c.key.exact() {
		return p, size, nil
	}
	f := p.Filter()
	if err := queryValue(ctx, s, &rows, "SELECT COUNT(*) FROM ("+c.Select("1", f)+" LIMIT "+strconv.Itoa(WholeRows+1)+") x", f.Args...); err != nil {
		return p, 0, fmt.Errorf("count the rows of %v: %w", p.Table, err)
	}
	p.Large = rows > WholeRows
	return p, rows, nil
}

// tableStats are the server's estimates for a table.
type tableStats struct{ rows, rowLength int }

func (s tableStats) rowWork() int { return 1 + s.rowLength/rowBytes }

func (c *chunker) stats(ctx context.Context, s Session) (stats tableStats, err error) {
	const query = "SELECT COALESCE(table_rows, 0), COALESCE(avg_row_length, 0) FROM information_schema.tables WHERE table_schema = ? AND table_name = ?"
	err = table.Each(ctx, s, query, []any{c.Name.Schema, c.Name.Name}, func(rows *sql.Rows) error { return rows.Scan(&stats.rows, &stats.rowLength) })
	return stats, err
}

// bound returns the key of the size-th row after the lower bound, or nil if there are fewer rows.
func (c *chunker) bound(ctx context.Context, s Session, p Chunk, size int) (key []Value, err error) {
	columns, condition, order := c.key.query()
	where, args := bounds(p)
	if slices.ContainsFunc(c.key.parts, func(k keyPart) bool { return k.prefix > 0 }) {
		// ORDER BY would sort the rest of the table. The order of the index is close enough, because
		// any value after the lower bound is a correct upper bound.
		advances, more := boundsOf(c.key.expressions(), p)
		where, args, order = where+" AND "+advances, append(args, more...), ""
	}
	query := c.Select(columns, table.Filter{Where: where + condition, Index: c.key.index}) + order
	err = table.Each(ctx, s, query+" LIMIT 1 OFFSET "+strconv.Itoa(size-1), args, func(rows *sql.Rows) (err error) {
		key, err = c.key.scan(rows)
		return err
	})
	return key, err
}

// split divides a chunk into about the given number of parts. It returns nil if the chunk has no
// key, or only one key value.
func split(ctx context.Context, s Session, p Chunk, parts int) ([]Chunk, error) {
	e, sum, err := extentOf(ctx, s, p)
	if err != nil || sum != (Sum{}) || len(p.Key) == 0 {
		return nil, err
	}
	var key chunkKey
	bound := slices.Concat(p.After, p.Through)
	for i, name := range p.Key { // extentOf has found them all
		column := e.Columns[slices.IndexFunc(e.Columns, func(c table.Column) bool { return c.Name == name })]
		key.parts = append(key.parts, keyPart{Column: column, descending: len(bound) > 0 && bound[i].Descending})
	}
	var keys [][]Value
	columns, condition, order := key.query()
	err = table.Each(ctx, s, e.Select("DISTINCT "+columns, e.filter)+condition+order, e.filter.Args, func(rows *sql.Rows) error {
		k, err := key.scan(rows)
		keys = append(keys, k)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("split a chunk of %v: %w", p.Table, err)
	}
	if len(keys) < 2 {
		return nil, nil
	}
	var out []Chunk
	for part := range slices.Chunk(keys, (len(keys)+parts-1)/parts) {
		next := p
		next.Through = part[len(part)-1]
		out, p.After = append(out, next), next.Through
	}
	out[len(out)-1].Through = p.Through
	return out, nil
}
