package innodb

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
)

// A redo log file has a header of four blocks, and then the blocks of the log.
//
//	0        4                     6     12        508            512
//	+--------+---------------------+-----+---------+--------------+
//	| number | length; the top bit | ... | records | CRC-32C of   |
//	|        | is set if encrypted |     |         | all the rest |
//	+--------+---------------------+-----+---------+--------------+
const (
	redoHeaderSize      = 2048
	redoBlockSize       = 512
	offsetRedoEncrypted = 4
	offsetRedoChecksum  = 508

	// maxRedoExtent limits the size of an Extent. Further blocks begin the next one.
	maxRedoExtent = 1 << 20
)

// FindPlainRedo calls found for the unencrypted blocks of a redo log file in a data directory. It
// stops with ErrChecksum at an invalid one. A server that encrypts its redo log must have shut down
// normally. The next start then reads only the last block, which is encrypted.
func FindPlainRedo(dir, name string, found func(Extent) error) error {
	f, err := os.Open(filepath.Join(dir, name))
	if err != nil {
		return err
	}
	defer f.Close() //nolint:errcheck // only read
	header, chunk := make([]byte, redoBlockSize), make([]byte, maxRedoExtent)
	if _, err := f.ReadAt(header, 0); err != nil {
		return ignoreEOF(err)
	}
	for at := int64(redoHeaderSize); ; at += maxRedoExtent {
		n, err := f.ReadAt(chunk, at)
		if n == 0 || ignoreEOF(err) != nil {
			return ignoreEOF(err)
		}
		if err := (Extent{File: name, Offset: at, RedoHeader: header, Old: chunk[:n]}).findPlainBlocks(found); err != nil {
			return err
		}
	}
}

// findPlainBlocks calls found for each run of unencrypted blocks within x.
func (x Extent) findPlainBlocks(found func(Extent) error) error {
	for start := 0; start < len(x.Old); start += redoBlockSize {
		end := start
		for ; isPlainBlock(x.Old[end:]); end += redoBlockSize {
			if crc32.Checksum(x.Old[end:][:offsetRedoChecksum], castagnoli) != binary.BigEndian.Uint32(x.Old[end+offsetRedoChecksum:]) {
				return fmt.Errorf("read the block at offset %d of %s: %w", x.Offset+int64(end), x.File, ErrChecksum)
			}
		}
		if end == start {
			continue
		}
		run := Extent{File: x.File, Offset: x.Offset + int64(start), RedoHeader: x.RedoHeader, Old: bytes.Clone(x.Old[start:end])}
		if err := found(run); err != nil {
			return err
		}
		start = end
	}
	return nil
}

// isPlainBlock reports whether b begins with a block that is neither encrypted nor unused.
func isPlainBlock(b []byte) bool {
	return len(b) >= redoBlockSize && b[offsetRedoEncrypted]&0x80 == 0 && [redoBlockSize]byte(b) != [redoBlockSize]byte{}
}
