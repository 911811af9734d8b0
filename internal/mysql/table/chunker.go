package table

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strconv"
)

// ErrNoChunkKey means that a table is too large for one chunk and cannot be divided.
var ErrNoChunkKey = fmt.Errorf("it has more than %d rows and no key suitable for chunking", LargeRows)

// KeyChoice limits the indexes by which a Chunker may divide a table.
type KeyChoice int

const (
	// AnyKey allows any unique index or, if no unique index is suitable, the leading columns of the
	// primary key.
	AnyKey KeyChoice = iota
	// WholeKey allows only a complete unique index, so that no two rows have the same key.
	WholeKey
)

// Chunker divides one table into ranges.
type Chunker struct {
	Definition
	key chunkKey
}

// NewChunker reads the columns and keys of a table. It returns schema.ErrNotFound if the table
// does not exist.
func NewChunker(ctx context.Context, s Session, name Name, choice KeyChoice) (*Chunker, error) {
	d, err := Describe(ctx, s, name)
	if err != nil {
		return nil, err
	}
	keys, err := Loader(ctx, s).UniqueKeys(name)
	if err != nil {
		return nil, err
	}
	var candidates []chunkKey
	for _, key := range keys {
		if key.Visible {
			candidates = append(candidates, d.chunkKeyOf(key))
		}
	}
	key := chooseKey(candidates)
	if choice != WholeKey {
		key = key.throughPrefix()
	} else if key.partial {
		key = chunkKey{}
	}
	return &Chunker{d, key}, nil
}

// NextChunk reads the table's current definition, and returns it together with the next range (see
// Chunker.Next). It is meant for callers that keep a digest of each row in memory, so the number of
// rows in a chunk must be limited. Only a complete unique index guarantees such a limit (see
// WholeKey). NextChunk returns ErrNoChunkKey for a large table without one.
func NextChunk(ctx context.Context, s Session, name Name, rest Range, size int) (Definition, Range, error) {
	c, err := NewChunker(ctx, s, name, WholeKey)
	if err != nil {
		return Definition{}, Range{}, err
	}
	r, _, err := c.Next(ctx, s, rest, size)
	if err == nil && r.Large && r.After == nil && r.Through == nil {
		err = ErrNoChunkKey
	}
	return c.Definition, r, err
}

// Exact reports whether all ranges but the last have about the requested number of rows.
func (c *Chunker) Exact() bool { return c.key.exact() }

// Next returns the table's next chunk, as a key range, and an estimate of its row count. The
// parameter "rest" is the range that earlier chunks have not covered; see Range.Rest. The new chunk
// begins at the start of that range, and holds about the requested number of rows. If that range
// was made for a different key than the Chunker uses, Next starts again with the table's first
// chunk. The last chunk has no upper bound.
func (c *Chunker) Next(ctx context.Context, s Session, rest Range, size int) (r Range, rows int, err error) {
	if r.Key = c.key.names(); len(r.Key) > 0 {
		r.Secondary = c.key.index != PrimaryKey
		if rest.fits(c.key.parts) {
			r.After = rest.After
		}
		if r.Through, err = c.bound(ctx, s, r, size); err != nil {
			return r, 0, fmt.Errorf("find the next chunk of %v: %w", c.Name, err)
		}
	}
	if c.key.exact() {
		return r, size, nil
	}
	f := r.Filter()
	count, err := Values[int](ctx, s, "SELECT COUNT(*) FROM ("+c.Select("1", f)+" LIMIT "+strconv.Itoa(LargeRows+1)+") x", f.Args...)
	if err != nil {
		return r, 0, fmt.Errorf("count the rows of %v: %w", c.Name, err)
	}
	r.Large = count[0] > LargeRows
	return r, count[0], nil
}

// bound finds the upper bound for range r, such that the range holds about the given number of
// rows. It returns the key of the range's last row, or nil if fewer rows remain in the table.
func (c *Chunker) bound(ctx context.Context, s Session, r Range, size int) (key []KeyValue, err error) {
	columns, condition, order := c.key.query()
	where, args := r.bounds()
	if slices.ContainsFunc(c.key.parts, func(k keyColumn) bool { return k.prefix > 0 }) {
		// Omit ORDER BY if the key has a prefix index, because the server would have to sort the
		// rest of the table. The unsorted order of the index is good enough, because the chunk size
		// need not be exact. Any key value above the chunk's lower bound is a valid upper bound.
		advances, more := r.boundsOf(c.key.expressions())
		where = where + " AND " + advances
		args = append(args, more...)
		order = ""
	}
	query := c.Select(columns, Filter{Where: where + condition, Index: c.key.index}) + order
	err = Each(ctx, s, query+" LIMIT 1 OFFSET "+strconv.Itoa(size-1), args, func(rows *sql.Rows) (err error) {
		key, err = c.key.scan(rows)
		return err
	})
	return key, err
}

// Split divides a range into about the given number of parts. It returns nil if the range cannot be
// divided: Range.Key is empty or names a column that the table lacks, or the range contains fewer
// than two distinct key values.
func (d Definition) Split(ctx context.Context, s Session, r Range, parts int) ([]Range, error) {
	var key chunkKey
	stored, bound := d.Stored(), slices.Concat(r.After, r.Through)
	for i, name := range r.Key {
		n := slices.IndexFunc(stored, func(c Column) bool { return c.Name == name })
		if n < 0 {
			return nil, nil
		}
		key.parts = append(key.parts, keyColumn{Column: stored[n], descending: len(bound) > 0 && bound[i].Descending})
	}
	if len(key.parts) == 0 {
		return nil, nil
	}
	columns, condition, order := key.query()
	f := r.Filter()
	keys, err := collect(ctx, s, d.Select("DISTINCT "+columns, f)+condition+order, f.Args, key.scan)
	if err != nil {
		return nil, fmt.Errorf("split a chunk of %v: %w", d.Name, err)
	}
	if len(keys) < 2 {
		return nil, nil
	}
	var out []Range
	for part := range slices.Chunk(keys, (len(keys)+parts-1)/parts) {
		next := r
		next.Through = part[len(part)-1]
		out, r.After = append(out, next), next.Through
	}
	out[len(out)-1].Through = r.Through
	return out, nil
}
