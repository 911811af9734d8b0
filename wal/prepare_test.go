package wal

import (
	"testing"

	"github.com/phxsql/phxsql/vfs"
)

// TestSmallFirstSyncIsNotMistakenForBulkLoad tests how the log detects a bulk load, in which each
// sync writes a lot of data. During a bulk load, the log does not fill new segments with zeros. If
// the first sync after Open is small, it must not count as a bulk load.
func TestSmallFirstSyncIsNotMistakenForBulkLoad(t *testing.T) {
	fs := vfs.NewMem()
	for run, size := range []int{100, 100, 2 * zeroChunk} {
		l, err := Open(Options{FS: fs, Dir: "/log", SegmentSize: 4 * zeroChunk})
		if err != nil {
			t.Fatal(err)
		}
		for i := range uint64(3) {
			if _, err := l.Append(Record{Kind: KindEntry, Index: 3*uint64(run) + i + 1, Payload: make([]byte, size)}); err != nil {
				t.Fatal(err)
			}
			if _, err := l.Sync(); err != nil {
				t.Fatal(err)
			}
			if got, want := l.prep.bulk.Load(), size >= bulkSync; got != want {
				t.Errorf("run %d, sync %d of %d bytes: large is %v", run, i, size, got)
			}
		}
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
	}
}
