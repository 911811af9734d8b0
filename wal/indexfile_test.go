package wal_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/vfs"
	"github.com/phxsql/phxsql/wal"
)

const indexedEntries = 200

func indexedOptions(fs vfs.FS) wal.Options {
	return wal.Options{FS: fs, Dir: "/log", SegmentSize: 8 << 10, Inline: true, Index: true, Salvage: true}
}

func indexedPayload(i uint64) string { return fmt.Sprintf("%0500d", i) }

func logFile(number int, suffix string) string { return fmt.Sprintf("/log/%012d.%s", number, suffix) }

func countFiles(t *testing.T, fs vfs.FS, suffix string) int {
	names, err := fs.List("/log")
	if err != nil {
		t.Fatal(err)
	}
	return strings.Count(strings.Join(names, " "), suffix)
}

// indexedLog creates and closes a log with many segments. It returns the file system and the number
// of segments.
func indexedLog(t *testing.T, index bool) (*vfs.Mem, int) {
	fs := vfs.NewMem()
	opt := indexedOptions(fs)
	opt.Index = index
	l := open(t, opt)
	appendSync(t, l, state(0, 1, "promise"))
	for i := uint64(1); i <= indexedEntries; i++ {
		appendSync(t, l, entry(0, i, indexedPayload(i)))
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	return fs, countFiles(t, fs, ".wal")
}

// reopen opens a log created by indexedLog and checks all its contents. It returns the number of
// segments that Open read in full, instead of using their index files.
func reopen(t *testing.T, fs vfs.FS) int {
	t.Helper()
	read := map[string]bool{}
	l := open(t, indexedOptions(&vfs.Faulty{FS: fs, Inject: func(op vfs.Op) vfs.Fault {
		if op.Kind == vfs.OpRead && op.Offset > 0 {
			read[op.Name] = true
		}
		return vfs.Fault{}
	}}))
	defer l.Close()
	segments := len(read)
	for i := uint64(1); i <= indexedEntries; i++ {
		wantEntry(t, l, 0, i, indexedPayload(i))
	}
	if got, _ := l.State(0, 1); string(got) != "promise" || len(l.Damages()) > 0 {
		t.Fatalf("the state is %q, and the damage %v", got, l.Damages())
	}
	return segments
}

func TestOpenDoesNotScanIndexedSegments(t *testing.T) {
	fs, segments := indexedLog(t, false)
	for _, want := range []int{segments, 1} {
		if got := reopen(t, fs); got != want {
			t.Errorf("read %d of %d segments, want %d", got, segments, want)
		}
	}
}

func TestDamagedIndexFileIsRewritten(t *testing.T) {
	fs, _ := indexedLog(t, true)
	for off := range int64(len(content(t, fs, logFile(2, "idx")))) {
		change(t, fs, logFile(2, "idx"), off, func(p []byte) { p[0] ^= 1 }, 1)
		if first, second := reopen(t, fs), reopen(t, fs); first != 2 || second != 1 {
			t.Fatalf("a flip at %d: read %d segments, then %d", off, first, second)
		}
	}
	if err := fs.Rename(logFile(3, "idx"), logFile(2, "idx")); err != nil {
		t.Fatal(err)
	}
	if got := reopen(t, fs); got != 3 {
		t.Errorf("with another segment's index: read %d segments", got)
	}
}

// TestReadFromIndexedSegmentNeverReturnsDamagedData corrupts bytes throughout an indexed segment.
// Reading an entry must either return the correct data or report damage. A damaged entry must be
// repairable.
func TestReadFromIndexedSegmentNeverReturnsDamagedData(t *testing.T) {
	reported := 0
	for off := int64(4096); off < 8<<10; off += 29 {
		fs, _ := indexedLog(t, true)
		change(t, fs, logFile(2, "wal"), off, func(p []byte) { p[0] ^= 1 }, 1)
		l := open(t, indexedOptions(fs))
		for i := uint64(1); i <= indexedEntries; i++ {
			_, err := l.Read(0, i)
			if _, damaged := errors.AsType[*wal.CorruptError](err); damaged {
				reported++
				appendSync(t, l, entry(0, i, indexedPayload(i)))
			}
		}
		l.Close()
		reopen(t, fs)
	}
	if reported == 0 {
		t.Error("no damage was reported")
	}
}

func TestDamagedSegmentGetsNoIndexFile(t *testing.T) {
	fs, _ := indexedLog(t, false)
	change(t, fs, logFile(2, "wal"), 4096+32, func(p []byte) { p[0] ^= 1 }, 1)
	for range 2 {
		l := open(t, indexedOptions(fs))
		if len(l.Damages()) == 0 {
			t.Error("the damage is not reported")
		}
		l.Close()
	}
}

// TestLossOfLastSegmentIsReported checks that Open reports the loss of the last segment, instead of
// treating the log as shorter. The loss matters because, with index files, Open reads the state
// records only from the last segment.
func TestLossOfLastSegmentIsReported(t *testing.T) {
	for name, lose := range map[string]func(*vfs.Mem, string){
		"removed": func(fs *vfs.Mem, file string) { fs.Remove(file) },
		"blank":   func(fs *vfs.Mem, file string) { change(t, fs, file, 4096, func(p []byte) { clear(p) }, 4096) },
	} {
		fs, segments := indexedLog(t, true)
		lose(fs, logFile(segments, "wal"))
		_, err := wal.Open(indexedOptions(fs))
		if _, ok := errors.AsType[*wal.CorruptError](err); !ok {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestIndexIsRemovedWithItsSegment(t *testing.T) {
	for _, index := range []bool{true, false} {
		fs, _ := indexedLog(t, true)
		opt := indexedOptions(fs)
		opt.Index = index
		l := open(t, opt)
		l.TrimBelow(0, indexedEntries/2)
		l.Close()
		if !index {
			open(t, indexedOptions(fs)).Close()
		}
		if indexes, segments := countFiles(t, fs, ".idx"), countFiles(t, fs, ".wal"); indexes != segments-1 {
			t.Errorf("index %v: %d index files for %d segments", index, indexes, segments)
		}
	}
}
