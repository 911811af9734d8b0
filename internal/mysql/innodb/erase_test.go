package innodb

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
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

// redoFile returns a file with plain, encrypted and unused blocks, which spans several extents.
func redoFile() []byte {
	file := make([]byte, redoHeaderSize+maxRedoExtent+8*redoBlockSize)
	copy(file, "header")
	for i, block := range slices.Collect(slices.Chunk(file[redoHeaderSize:], redoBlockSize)) {
		switch i % 7 {
		case 2:
			copy(block[offsetRedoEncrypted:], "\x82 encrypted")
		case 3:
		default:
			copy(block[12:], "entry")
			binary.BigEndian.PutUint32(block[offsetRedoChecksum:], crc32.Checksum(block[:offsetRedoChecksum], castagnoli))
		}
	}
	return file
}

const editedFile = "file"

func findPages(dir string, found func(Extent) error) error {
	return FindMergedEntries(dir, []string{editedFile}, found)
}

func findBlocks(dir string, found func(Extent) error) error {
	return FindPlainRedo(dir, editedFile, found)
}

// after returns what a function makes of a file in a new directory.
func after(t *testing.T, content []byte, change func(dir string) error) []byte {
	t.Helper()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, editedFile), content, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := change(dir); err != nil {
		t.Fatal(err)
	}
	result, err := os.ReadFile(filepath.Join(dir, editedFile))
	if err != nil {
		t.Fatal(err)
	}
	return result
}

func extentsOf(t *testing.T, content []byte, find func(string, func(Extent) error) error) (list []Extent, err error) {
	t.Helper()
	after(t, content, func(dir string) error {
		err = find(dir, func(x Extent) error {
			list = append(list, x)
			return nil
		})
		return nil
	})
	return list, err
}

func edited(t *testing.T, content []byte, list []Extent, edit func(*Editor, Extent) error) []byte {
	t.Helper()
	return after(t, content, func(dir string) (err error) {
		e := Editor{Dir: dir}
		for _, x := range list {
			err = errors.Join(err, edit(&e, x))
		}
		return errors.Join(err, e.Close())
	})
}

func TestErasureIsCompleteAndReversible(t *testing.T) {
	for kept, c := range map[string]struct {
		before []byte
		find   func(string, func(Extent) error) error
	}{"node of list": {systemTablespace(false), findPages}, "encrypted": {redoFile(), findBlocks}} {
		list, err := extentsOf(t, c.before, c.find)
		erased := edited(t, c.before, list, (*Editor).Erase)
		if err != nil || bytes.Contains(erased, []byte("entry")) || bytes.Count(erased, []byte(kept)) != bytes.Count(c.before, []byte(kept)) {
			t.Fatalf("the erasure must remove the entries, and keep %q: %v", kept, err)
		}
		if again, err := extentsOf(t, erased, c.find); len(again) > 0 || err != nil {
			t.Errorf("%s: %d extents are found again: %v", kept, len(again), err)
		}
		if !bytes.Equal(edited(t, erased, list, (*Editor).RestoreTorn), erased) || !bytes.Equal(edited(t, erased, list, (*Editor).Restore), c.before) {
			t.Errorf("%s: only Restore must bring back the old content", kept)
		}
	}
}

func TestUnmergedEntriesAreNotErased(t *testing.T) {
	if list, err := extentsOf(t, systemTablespace(true), findPages); len(list) > 0 || err != nil {
		t.Errorf("found %d pages: %v", len(list), err)
	}
}

func TestInvalidChecksumsAreRefused(t *testing.T) {
	const root, free = changeBufferRoot * defaultPageSize, (changeBufferRoot + 1) * defaultPageSize
	for _, at := range []int{root, free, free + 1000, free + defaultPageSize - trailerSize, free + defaultPageSize - 1} {
		file := systemTablespace(false)
		file[at] ^= 1
		if list, err := extentsOf(t, file, findPages); len(list) > 0 || !errors.Is(err, ErrChecksum) {
			t.Errorf("with byte %d changed, found %d pages: %v", at, len(list), err)
		}
	}
	file := redoFile()
	file[redoHeaderSize+100] ^= 1
	if list, err := extentsOf(t, file, findBlocks); len(list) > 0 || !errors.Is(err, ErrChecksum) {
		t.Errorf("found %d runs of blocks: %v", len(list), err)
	}
}

func TestTornPagesAreRepaired(t *testing.T) {
	before := systemTablespace(false)
	list, _ := extentsOf(t, before, findPages)
	erased := edited(t, before, list, (*Editor).Erase)
	const sector = 512
	for tear := len(before) - defaultPageSize + sector; tear < len(before); tear += sector {
		for _, torn := range [][]byte{slices.Concat(erased[:tear], before[tear:]), slices.Concat(before[:tear], erased[tear:])} {
			if !bytes.Equal(edited(t, torn, list, (*Editor).RestoreTorn), before) {
				t.Errorf("a page that is torn at %d is not restored", tear)
			}
			if !bytes.Equal(after(t, torn, func(dir string) error { return RepairChangeBuffer(dir, []string{editedFile}) }), erased) {
				t.Errorf("a page that is torn at %d is not repaired without its old content", tear)
			}
		}
	}
}

func TestLaterWritesOfInnoDBAreKept(t *testing.T) {
	pages, _ := extentsOf(t, systemTablespace(false), findPages)
	system := edited(t, systemTablespace(false), pages, (*Editor).Erase)
	p := page(system[pages[0].Offset:])
	p[offsetLowLSN], p[len(p)-4] = 1, 1
	p.setChecksum()
	if !bytes.Equal(edited(t, system, pages, (*Editor).Restore), system) {
		t.Error("a page with a later LSN is overwritten")
	}

	blocks, _ := extentsOf(t, redoFile(), findBlocks)
	redo, want := edited(t, redoFile(), blocks, (*Editor).Erase), redoFile()
	for _, file := range [][]byte{redo, want} {
		copy(file[redoHeaderSize:], bytes.Repeat([]byte{0x82}, redoBlockSize))
	}
	if !bytes.Equal(edited(t, redo, blocks, (*Editor).Restore), want) {
		t.Error("a new block must be kept, and the blocks beside it restored")
	}
	copy(redo, "reused")
	if !bytes.Equal(edited(t, redo, blocks, (*Editor).Restore), redo) {
		t.Error("a reused file is overwritten")
	}
}
