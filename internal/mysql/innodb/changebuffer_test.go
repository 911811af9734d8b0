package innodb

import (
	"bytes"
	"encoding/binary"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

// systemTablespace returns a file whose change buffer has a root and one further page, which holds an entry.
func systemTablespace(rootHasEntry bool) []byte {
	file := make([]byte, (changeBufferRoot+2)*defaultPageSize)
	for number, hasEntry := range map[int]bool{changeBufferRoot: rootHasEntry, changeBufferRoot + 1: true} {
		p := page(file[number*defaultPageSize:][:defaultPageSize])
		binary.BigEndian.PutUint32(p[offsetPageNumber:], uint32(number))
		binary.BigEndian.PutUint16(p[offsetType:], typeIndex)
		binary.BigEndian.PutUint64(p[offsetIndexID:], changeBufferID)
		copy(p[offsetListNode:], "node of list")
		if hasEntry {
			copy(p[defaultPageSize/2:], "entry")
		}
		p.setChecksum()
	}
	return file
}

func erased(t *testing.T, content []byte) []byte {
	t.Helper()
	path := filepath.Join(t.TempDir(), "ibdata1")
	if err := os.WriteFile(path, content, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := EraseChangeBuffer([]string{path}); err != nil {
		t.Fatal(err)
	}
	result, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return result
}

func TestUnmergedEntriesAreNotErased(t *testing.T) {
	if before := systemTablespace(true); !bytes.Equal(erased(t, before), before) {
		t.Error("the file has changed")
	}
}

func TestRepeatedErasureRepairsTornPage(t *testing.T) {
	before := systemTablespace(false)
	want := erased(t, before)
	if bytes.Contains(want, []byte("entry")) || bytes.Count(want, []byte("node of list")) != 2 {
		t.Fatal("the erasure must remove the entry, and keep the free list")
	}
	const sector = 512
	for tear := len(before) - defaultPageSize; tear <= len(before); tear += sector {
		for _, torn := range [][]byte{slices.Concat(want[:tear], before[tear:]), slices.Concat(before[:tear], want[tear:])} {
			if !bytes.Equal(erased(t, torn), want) {
				t.Errorf("a page that is torn at %d is not repaired", tear)
			}
		}
	}
}
