package innodb

import (
	"bytes"
	"encoding/binary"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/testenv"
)

// These tests use a synthetic file with 4 KiB pages and one index. Package sqladmin tests the files
// of a real server.
const (
	testPageSize = 4 << 10
	testRoot     = 3
	testLeaves   = 100
)

// testFile returns the start of the synthetic file, from page 0 to the index's root page. It also
// returns the size of the whole file, including the leaf pages that follow the root.
func testFile() (head []byte, size int64) {
	head = make([]byte, (testRoot+1)*testPageSize)
	put16, put32 := binary.BigEndian.PutUint16, binary.BigEndian.PutUint32
	put32(head[offsetFlags:], 3<<6)
	inode := head[inodePage*testPageSize+offsetInodes:]
	put32(inode[4:], 1)
	put32(inode[inodeFixedPart:], testRoot)
	root := head[testRoot*testPageSize:]
	put16(root[offsetType:], typeIndex)
	put16(root[offsetLevel:], 1)
	put32(root[offsetSegment:], 1)
	root[offsetCompact] = 0x80
	previous, origin := infimum, heapStart+recordHeader
	for leaf := range uint32(testLeaves) {
		put16(root[previous-2:], uint16(origin-previous))
		put32(root[origin:], 10*leaf)
		put32(root[origin+4:], testRoot+1+leaf)
		put16(root[offsetHeapTop:], uint16(origin+8))
		previous, origin = origin, origin+8+recordHeader
	}
	return head, (testRoot + 1 + testLeaves) * testPageSize
}

// roundTrip translates the root and every second leaf page to key ranges, and then translates the
// ranges back to pages.
func roundTrip(t *testing.T, head []byte, size int64, budget int) (want, got Bitmap, indexes []IndexRanges) {
	t.Helper()
	for page := uint32(testRoot); page <= testRoot+testLeaves; page += 2 {
		want.Add(page)
	}
	space, err := Open(t.Context(), bytes.NewReader(head), size)
	if err == nil {
		indexes, got, err = space.Translate(t.Context(), want, &budget)
	}
	if err == nil {
		err = space.AddPages(t.Context(), &got, append(indexes, IndexRanges{Position: 99})...)
	}
	if err != nil {
		t.Fatal(err)
	}
	return want, got, indexes
}

// Pages whose key ranges would exceed the memory limit are returned as page numbers instead.
func TestConvertingPagesToKeyRangesStopsAtMemoryLimit(t *testing.T) {
	head, size := testFile()
	for budget, ranges := range map[int]int{1 << 20: testLeaves / 2, 10 * (rangeOverhead + 8): 10} {
		want, got, indexes := roundTrip(t, head, size, budget)
		if len(indexes) != 1 || len(indexes[0].Ranges) != ranges || !bytes.Equal(got, want) {
			t.Errorf("budget %d: got pages %x from %v; want %x from %d ranges", budget, got, indexes, want, ranges)
		}
	}
}

func checkDamaged(t *testing.T, head []byte, size int64) {
	t.Helper()
	want, got, _ := roundTrip(t, head, size, 1<<20)
	if !bytes.Equal(got.Intersect(want), want) || int64(slices.Max(slices.Collect(got.All()))) >= size/testPageSize {
		t.Fatalf("got pages %x; want at least %x, and none beyond the file", got, want)
	}
}

func TestDamagedTablespaceIsTolerated(t *testing.T) {
	random := rand.New(rand.NewPCG(testenv.Seed(t, 1), 0))
	for range 2000 {
		head, size := testFile()
		for range 1 + random.IntN(8) {
			page := []int{0, inodePage, testRoot, testRoot, testRoot}[random.IntN(5)]
			head[page*testPageSize+random.IntN(1<<(6+random.IntN(6)))] = byte(random.Uint32())
		}
		checkDamaged(t, head, size)
	}
}

func FuzzTablespace(f *testing.F) {
	head, size := testFile()
	f.Add(head)
	f.Fuzz(func(t *testing.T, head []byte) { checkDamaged(t, head, size) })
}
