package innodb

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"os"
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
// The checksum is the XOR of the CRC-32C of bytes 4 to 26 and that of bytes 38 to size-8.
const (
	changeBufferID   = 0xFFFFFFFF00000000
	changeBufferRoot = 4 // its page number
	// typeFreeList is the type of a page on the free list that has not been used. Only its list node is not zero.
	typeFreeList = 4

	offsetFlushLSN = 26
	offsetPageData = 38
	offsetListNode = 74
	listNodeSize   = 12
	firstRecord    = 125
	trailerSize    = 8
	emptyDirectory = 4
)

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

func (p page) setChecksum() {
	castagnoli := crc32.MakeTable(crc32.Castagnoli)
	trailer := len(p) - trailerSize
	sum := crc32.Checksum(p[offsetPageNumber:offsetFlushLSN], castagnoli) ^ crc32.Checksum(p[offsetPageData:trailer], castagnoli)
	binary.BigEndian.PutUint32(p, sum)
	binary.BigEndian.PutUint32(p[trailer:], sum)
}

// ChangeBufferHasEntries reports whether a file of the system tablespace has entries of the change buffer, even merged ones.
func ChangeBufferHasEntries(path string) (bool, error) {
	first, err := readHeader(path)
	if err != nil {
		return false, err
	}
	return hasPlainRows(path, first.pageSize(), func(p page) bool { return !p.hasBufferedEntries() })
}

// EraseChangeBuffer durably overwrites the merged entries of the change buffer, given the files of the system tablespace in
// their order. It does nothing while any entry is not merged. The server must have shut down normally. After an interruption,
// call it again before the server starts, because a page may be torn.
func EraseChangeBuffer(files []string) error {
	pageSize, empty, err := isChangeBufferEmpty(files[0])
	if err != nil || !empty {
		return err
	}
	for _, path := range files {
		if err := eraseBufferedEntries(path, pageSize); err != nil {
			return err
		}
	}
	return nil
}

func isChangeBufferEmpty(path string) (pageSize int64, empty bool, err error) {
	first, err := readHeader(path)
	if err != nil {
		return 0, false, err
	}
	f, err := os.Open(path)
	if err != nil {
		return 0, false, err
	}
	defer f.Close() //nolint:errcheck // only read
	pageSize = first.pageSize()
	root := make(page, pageSize)
	if _, err := f.ReadAt(root, changeBufferRoot*pageSize); err != nil {
		return 0, false, err
	}
	return pageSize, root.isChangeBuffer() && !root.hasBufferedEntries(), nil
}

func eraseBufferedEntries(path string, pageSize int64) error {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close() //nolint:errcheck // Sync reports write errors
	stored := make(page, pageSize)
	for at := int64(0); ; at += pageSize {
		if _, err := f.ReadAt(stored, at); errors.Is(err, io.EOF) {
			return f.Sync()
		} else if err != nil {
			return err
		}
		free := stored.isChangeBuffer() || stored.u16(offsetType) == typeFreeList // a torn page has either type
		if !free || stored.u32(offsetPageNumber) == changeBufferRoot {
			continue
		}
		erased := page(bytes.Clone(stored))
		erased.makeUnused()
		if bytes.Equal(erased, stored) {
			continue
		}
		if _, err := f.WriteAt(erased, at); err != nil {
			return err
		}
	}
}
