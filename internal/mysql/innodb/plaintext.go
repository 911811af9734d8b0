package innodb

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
)

const (
	flagEncrypted    = 1 << 13 // among the tablespace flags
	offsetPageNumber = 4
)

// rowPageTypes are the types of unencrypted pages with column values: those of B-trees, R-trees, page
// compression, and the old and new formats of large objects.
var rowPageTypes = []uint16{17855, 17854, 14, 10, 11, 12, 23, 24, 25, 26, 28}

// Encrypted reports whether new pages of a tablespace file are encrypted.
func Encrypted(path string) (bool, error) {
	flags, err := headerField(path, offsetFlags)
	return flags&flagEncrypted != 0, err
}

// IsPlain reports whether a tablespace file can have unencrypted rows. A file with a damaged header can. A file whose header
// has not been written, as during a clone, is judged by its other pages.
func IsPlain(path string) (bool, error) {
	header, err := readHeader(path)
	switch {
	case err != nil:
		return false, err
	case isZero(header):
		return hasPlainRows(path, defaultPageSize, func(page) bool { return false })
	}
	return !header.isFileHeader() || header.u32(offsetFlags)&flagEncrypted == 0, nil
}

// readHeader returns the beginning of a tablespace's first page. Bytes beyond the end of the file read as zero.
func readHeader(path string) (page, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close() //nolint:errcheck // only read
	header := make(page, offsetFlags+4)
	if _, err := f.ReadAt(header, 0); err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	return header, nil
}

// isFileHeader reports whether a page has the number 0, and both copies of the tablespace's ID.
func (p page) isFileHeader() bool {
	return p.u32(offsetPageNumber) == 0 && p.u32(offsetSpace) == p.u32(offsetSpace+4)
}

// pageSize returns the size of uncompressed pages that a file header declares, or the default if it is invalid.
func (p page) pageSize() int64 {
	if shift := p.u32(offsetFlags) >> 6 & 15; p.isFileHeader() && shift >= 3 && shift <= 7 {
		return 512 << shift
	}
	return defaultPageSize
}

// headerField reads four bytes of a tablespace's first page.
func headerField(path string, offset int64) (uint32, error) {
	f, err := os.Open(path)
	if err != nil {
		return 0, err
	}
	defer f.Close() //nolint:errcheck // only read
	var field [4]byte
	_, err = f.ReadAt(field[:], offset)
	return binary.BigEndian.Uint32(field[:]), err
}

// DoublewriteHasPlainRows reports whether a doublewrite file has an unencrypted page with rows. It ignores the
// given tablespace files, and the system tablespace except for its change buffer.
func DoublewriteHasPlainRows(path string, ignored ...string) (bool, error) {
	skipped := map[uint32]bool{0: true}
	for _, file := range ignored {
		space, _ := headerField(file, offsetSpace) // 0 for a missing file
		skipped[space] = true
	}
	var pageSize int64
	if _, err := fmt.Sscanf(filepath.Base(path), "#ib_%d_", &pageSize); err != nil || pageSize <= 0 {
		return false, fmt.Errorf("read %s: its name has no page size", path)
	}
	return hasPlainRows(path, pageSize, func(p page) bool { return skipped[p.u32(offsetSpace)] && !p.hasBufferedEntries() })
}

// SystemHasRows reports whether a file of the system tablespace or of a temporary one has a page of a table, even of a dropped one.
func SystemHasRows(path string) (bool, error) {
	first, err := readHeader(path)
	if err != nil {
		return false, err
	}
	return hasPlainRows(path, first.pageSize(), page.isChangeBuffer) // the server's only index there
}

func isZero(b []byte) bool { return !slices.ContainsFunc(b, func(c byte) bool { return c != 0 }) }

// hasPlainRows reports whether a file has a page with column values, other than those that are ignored.
func hasPlainRows(path string, pageSize int64, ignored func(page) bool) (bool, error) {
	f, err := os.Open(path)
	if err != nil {
		return false, err
	}
	defer f.Close() //nolint:errcheck // only read
	content := make(page, pageSize)
	header := content[:offsetIndexID+8]
	for at := int64(0); ; at += pageSize {
		if _, err := f.ReadAt(header, at); errors.Is(err, io.EOF) {
			return false, nil
		} else if err != nil {
			return false, err
		}
		if !slices.Contains(rowPageTypes, binary.BigEndian.Uint16(header[offsetType:])) {
			continue
		}
		n, err := f.ReadAt(content, at)
		if err != nil && !errors.Is(err, io.EOF) {
			return false, err
		}
		clear(content[n:])
		if !ignored(content) {
			return true, nil
		}
	}
}
