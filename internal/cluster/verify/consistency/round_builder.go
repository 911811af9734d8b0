package consistency

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/catalog"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/sql/schema"
)

const (
	// boundsAttempts is how many times the master tries to find the bounds of a chunk while the
	// table is locked. After that, the master skips the rest of the table.
	boundsAttempts = 10
	// maxChunkRows limits the number of rows per chunk. A higher comparison rate needs more rows
	// per round, but a round has at most MaxChunks chunks. The chunks therefore grow with the rate,
	// up to this limit.
	maxChunkRows = 10 * ChunkRows
	// Reading a row costs one unit of work, plus one unit for every rowBytes bytes of the row. The
	// work per chunk is limited to maxChunkWork, so a chunk of long rows has fewer than ChunkRows
	// rows.
	rowBytes, maxChunkWork = 512, 128 << 10
	// indexWork is the cost, in units of work, of looking up one row in one index.
	indexWork = 1
)

// roundBuilder chooses the chunks of one round, and advances the cursor of its check.
type roundBuilder struct {
	*checkRun
	indexes       bool // secondary indexes are compared too
	work, maxWork int  // the work in the round so far, and its limit

	table  *table.Chunker // divides the current table into chunks
	stats  catalog.TableStatus
	layout layout // empty unless indexes are compared
}

// build returns the chunks of the next round. A large chunk needs a round of its own. When build
// reaches a large chunk, it sets Cursor.Large and stops, and the next call returns only that chunk.
func (c *roundBuilder) build(ctx context.Context) ([]Chunk, error) {
	chunks := c.ruleChunks
	c.ruleChunks = nil
	if anyLarge(chunks) {
		return chunks, nil
	}
	rowBudget, size := roundRows(c.rate), 200*len(chunks)
	for c.next < len(c.tables) && rowBudget > 0 && c.work < c.maxWork && len(chunks)+c.chunksPerRange() <= MaxChunks && size < MaxRound/2 {
		t := c.tables[c.next]
		c.from.Table = t
		chunk, rows, err := c.nextChunk(ctx)
		if err != nil {
			return nil, err
		}
		if chunk.Large && (!c.from.Large || len(chunks) > 0) {
			c.from.Large = true
			break
		}
		if rows > 0 {
			chunks = append(chunks, chunk)
			rowBudget, size = rowBudget-max(rows, ChunkRows), size+len(chunk.String())+200
			c.work += max(rows*c.rowWork(), ChunkRows)
			if entries, ok := c.indexChunk(chunk); ok {
				chunks, size = append(chunks, entries), size+len(chunk.String())+250
			}
		}
		c.from = (Cursor{Table: t, Key: chunk.Key, After: chunk.Through})
		if chunk.Through == nil {
			c.next, c.from = c.next+1, Cursor{}
		}
		if chunk.Large {
			break
		}
	}
	return chunks, nil
}

// chunksPerRange returns the maximum number of chunks for one key range: a chunk for the rows, and
// another chunk if indexes are compared.
func (c *roundBuilder) chunksPerRange() int {
	if c.indexes {
		return 2
	}
	return 1
}

// rowWork returns the work of reading one row of the current table and looking it up in the table's
// indexes.
func (c *roundBuilder) rowWork() int {
	return 1 + int(c.stats.RowLength/rowBytes) + indexWork*len(c.layout.indexes)
}

// indexChunk takes a chunk of rows, and returns a chunk that compares the index entries of the same
// rows. It returns false if there are no indexes to compare.
func (c *roundBuilder) indexChunk(p Chunk) (Chunk, bool) {
	if len(c.layout.indexes) == 0 && (p.After != nil || len(c.layout.details) == 0) {
		return p, false
	}
	p.Rule, p.Engine = indexRule, c.table.Version
	return p, true
}

// roundRows returns how many rows one comparison round should cover at the given rate, in rows per
// second.
func roundRows(rate int) int { return max(1, rate*int(roundTime/time.Second)) }

// nextChunk returns the chunk at the cursor, and its estimated number of rows. The number is 0 if
// the rest of the table is skipped.
func (c *roundBuilder) nextChunk(ctx context.Context) (chunk Chunk, rows int, err error) {
	t := c.from.Table
	if isGhost(t) {
		c.skip(omission(t, "it has the name of a table that gh-ost may swap in"))
		return Chunk{}, 0, nil
	}
	for try := 1; ; try++ {
		err = c.session.read(ctx, t, func() (err error) {
			chunk, rows, err = c.read(ctx)
			return err
		})
		rejected := wire.IsServerError(err) // for example, after DROP TABLE
		if !rejected && !errors.Is(err, errLocked) {
			break
		}
		c.table = nil
		if c.noRetry || (c.verifying != 0 && try == verifyRetries) {
			return Chunk{}, 0, fmt.Errorf("read %v: %w", t, err)
		}
		if try == boundsAttempts {
			c.skipRest(err.Error())
			return Chunk{}, 0, nil
		}
		if err := retry.Sleep(ctx, runPause); err != nil {
			return Chunk{}, 0, err
		}
	}
	return chunk, rows, err
}

// read makes one attempt to find the chunk at the cursor; see nextChunk.
func (c *roundBuilder) read(ctx context.Context) (chunk Chunk, rows int, err error) {
	if c.table == nil || Table(c.table.Name) != c.from.Table {
		if c.table, err = table.NewChunker(ctx, c.session, table.Name(c.from.Table), table.AnyKey); errors.Is(err, schema.ErrNotFound) {
			return Chunk{}, 0, nil
		} else if err != nil {
			return Chunk{}, 0, err
		}
		if c.stats, err = catalog.StatusOf(ctx, c.session, c.table.Name); err != nil {
			return Chunk{}, 0, err
		}
		if c.indexes {
			if c.layout, err = readLayout(ctx, c.session, c.table.Definition); err != nil {
				return Chunk{}, 0, err
			}
		}
	}
	size := min(roundRows(c.rate), c.maxWork/c.rowWork()) / MaxChunks * (1 + min(len(c.layout.indexes), 1))
	size = min(max(size, ChunkRows), maxChunkRows, max(1, maxChunkWork/c.rowWork()))
	chunk = Chunk{Table: c.from.Table, Checksum: table.LatestChecksum}
	chunk.Range, rows, err = c.table.Next(ctx, c.session, table.Range{Key: c.from.Key, After: c.from.After}, size)
	if chunk.After == nil && chunk.Through == nil && c.table.Exact() {
		rows = min(rows, int(c.stats.Rows))
	}
	return chunk, max(rows, 1), err
}

func (c *roundBuilder) skipRest(why string) {
	c.miss(omission(c.from.Table, why))
}
