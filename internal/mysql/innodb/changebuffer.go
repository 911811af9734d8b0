package innodb

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
)

// The change buffer is a B-tree in the system tablespace. It holds the changes of secondary index pages that are not in the
// buffer pool, and holds them in plain text even if their table is encrypted. After a merge, its pages go to a free list
// with their content. An empty change buffer consists of its root, which InnoDB has then cleared.
//
//	0          4                26    38       74          86       125       size-12     size-8     size-4
//	+----------+----------------+-----+--------+-----------+--------+---------+-----------+----------+-----+
//	| checksum | number to type | ... | header | node of   | header | records | two slots | checksum | LSN |
//	|          |                |     |        | free list |        |         |           |          |     |
//	+----------+----------------+-----+--------+-----------+--------+---------+-----------+----------+-----+
//
// The checksum is the XOR of the CRC-32C of bytes 4 to 26 and that of bytes 38 to size-8. The last
// four bytes repeat those at offset 20, the lower half of the log sequence number.
const (
	changeBufferID   = 0xFFFFFFFF00000000
	changeBufferRoot = 4 // its page number
	// typeFreeList is the type of a page on the free list that has not been used. Only its list node is not zero.
	typeFreeList = 4

	offsetLowLSN   = 20
	offsetFlushLSN = 26
	offsetPageData = 38
	offsetListNode = 74
	listNodeSize   = 12
	firstRecord    = 125
	trailerSize    = 8
	emptyDirectory = 4
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func (p page) isChangeBuffer() bool {
	return p.u16(offsetType) == typeIndex && p.indexID() == changeBufferID
}

// hasBufferedEntries reports whether a page of the change buffer has entries, or the remains of some.
func (p page) hasBufferedEntries() bool {
	return p.isChangeBuffer() && !isZero(p[firstRecord:len(p)-trailerSize-emptyDirectory])
}

// makeUnused gives a page of the free list the form that it had before its first use. It must not remain an index page,
// because InnoDB validates the records of such a page whenever it writes a change of the list node.
func (p page) makeUnused() {
	binary.BigEndian.PutUint16(p[offsetType:], typeFreeList)
	clear(p[offsetPageData:offsetListNode])
	clear(p[offsetListNode+listNodeSize : len(p)-trailerSize])
	p.setChecksum()
}

func (p page) checksum() uint32 {
	return crc32.Checksum(p[offsetPageNumber:offsetFlushLSN], castagnoli) ^ crc32.Checksum(p[offsetPageData:len(p)-trailerSize], castagnoli)
}

func (p page) setChecksum() {
	sum := p.checksum()
	binary.BigEndian.PutUint32(p, sum)
	binary.BigEndian.PutUint32(p[len(p)-trailerSize:], sum)
}

// isIntact reports whether both copies of the checksum are valid, and those of the LSN agree.
func (p page) isIntact() bool {
	sum := p.checksum()
	return p.u32(0) == sum && p.u32(len(p)-trailerSize) == sum && p.u32(len(p)-4) == p.u32(offsetLowLSN)
}

// ChangeBufferHasEntries reports whether a file of the system tablespace has entries of the change buffer, even merged ones.
func ChangeBufferHasEntries(path string) (bool, error) {
	first, err := readHeader(path)
	if err != nil {
		return false, err
	}
	return hasPlainRows(path, first.pageSize(), func(p page) bool { return !p.hasBufferedEntries() })
}

// FindMergedEntries calls found for each page of the change buffer that has merged entries, given the
// names of the system tablespace's files in their order. It finds nothing while any entry is not
// merged. It stops with ErrChecksum if such a page or the root is invalid. The server must have shut
// down normally.
func FindMergedEntries(dir string, names []string, found func(Extent) error) error {
	return visitFreePages(dir, names, func(x Extent, root page) error {
		switch p := page(x.Old); {
		case !p.hasBufferedEntries():
			return nil
		case !root.isIntact():
			return fmt.Errorf("read page %d of %s: %w", changeBufferRoot, names[0], ErrChecksum)
		case !p.isIntact():
			return fmt.Errorf("read page %d of %s: %w", x.Offset/int64(len(p)), x.File, ErrChecksum)
		}
		return found(x)
	})
}

// RepairChangeBuffer durably completes the erasure of pages that are torn, and whose old content was
// not saved. Call it only if such an erasure was interrupted, and the server has not run since.
func RepairChangeBuffer(dir string, names []string) error {
	e := Editor{Dir: dir}
	err := visitFreePages(dir, names, func(x Extent, _ page) error {
		if page(x.Old).isIntact() {
			return nil
		}
		return e.Erase(x)
	})
	return errors.Join(err, e.Close())
}

// visitFreePages calls visit for all other pages of the change buffer if its root is empty.
func visitFreePages(dir string, names []string, visit func(x Extent, root page) error) error {
	if len(names) == 0 {
		return nil
	}
	root, err := readChangeBufferRoot(filepath.Join(dir, names[0]))
	if err != nil || !root.isChangeBuffer() || root.hasBufferedEntries() {
		return err
	}
	for _, name := range names {
		err := visitPages(filepath.Join(dir, name), len(root), func(p page, offset int64) error {
			free := p.isChangeBuffer() || p.u16(offsetType) == typeFreeList
			if !free || p.u32(offsetPageNumber) == changeBufferRoot {
				return nil
			}
			return visit(Extent{File: name, Offset: offset, Old: bytes.Clone(p)}, root)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func readChangeBufferRoot(path string) (page, error) {
	first, err := readHeader(path)
	if err != nil {
		return nil, err
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close() //nolint:errcheck // only read
	root := make(page, first.pageSize())
	_, err = f.ReadAt(root, changeBufferRoot*first.pageSize())
	return root, err
}

// visitPages calls visit for each page of a file. The page is valid only during the call.
func visitPages(path string, pageSize int, visit func(p page, offset int64) error) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close() //nolint:errcheck // only read
	p := make(page, pageSize)
	for at := int64(0); ; at += int64(pageSize) {
		if _, err := f.ReadAt(p, at); err != nil {
			return ignoreEOF(err)
		}
		if err := visit(p, at); err != nil {
			return err
		}
	}
}
