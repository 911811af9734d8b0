package importer

import (
	"context"
	"database/sql"
	"slices"
	"sync"

	"github.com/phxsql/phxsql/internal/mysql/table"
)

// chunkMatches compares a chunk on the source server and in the cluster. The servers compute
// checksums. If those differ, the rows are read and compared by the importer, because MySQL
// versions format some numbers differently.
func (t task) chunkMatches(ctx context.Context, from, conn *sql.Conn) (same bool, rows int64, err error) {
	var sourceSum table.Sum
	var sourceErr error
	var reading sync.WaitGroup
	reading.Go(func() { sourceSum, sourceErr = t.definition.Sum(ctx, from, table.LatestChecksum, t.chunk.Filter()) })
	targetSum, err := t.definition.Sum(ctx, conn, table.LatestChecksum, t.chunk.Filter())
	reading.Wait()
	if sourceErr != nil {
		return false, 0, &snapshotLostError{sourceErr}
	}
	if err != nil || sourceSum == targetSum || sourceSum.Rows != targetSum.Rows || !slices.ContainsFunc(t.definition.Columns, hasFloats) {
		return sourceSum == targetSum, int64(sourceSum.Rows), err
	}
	source, err := t.digest(ctx, from)
	if err != nil {
		return false, 0, &snapshotLostError{err}
	}
	copied, err := t.digest(ctx, conn)
	return source == copied, int64(sourceSum.Rows), err
}

func hasFloats(c table.Column) bool {
	return c.DataType == "float" || c.DataType == "double" || c.DataType == "json"
}

// digest combines the digests of a chunk's rows regardless of their order.
func (t task) digest(ctx context.Context, conn *sql.Conn) (sum uint64, err error) {
	err = t.definition.Digests(ctx, conn, t.chunk.Filter(), func(_ table.Row, d table.Digest) { sum += uint64(d) })
	return sum, err
}
