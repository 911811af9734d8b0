package wal

import (
	"hash/crc32"
	"os"

	"github.com/phxsql/phxsql/vfs"
)

const (
	// maxBatch limits a batch, except that a single record may be larger. Without it, appenders would
	// stall while a huge buffer grows. Each batch has its own sync, so only the last one can be torn.
	maxBatch = 2 << 20
	// refPayload is the size from which the payload of an entry is written from the caller's memory
	// instead of being copied into the batch. Below it, copying is cheaper. States are always
	// copied, because their memory is reused.
	refPayload = 8 << 10
	// keepBuffer and keepBuffers limit the size and number of the buffers that are kept for later
	// batches: one being written, one being filled, and one between.
	keepBuffer  = maxBatch + maxBatch/2
	keepBuffers = 3
)

// batch is what one write adds to a segment.
type batch struct {
	seg    *segment
	off    int64 // in the file
	buf    []byte
	refs   []ref // payloads that are not copied into buf, ascending
	seq    uint64
	count  uint32
	flags  uint32
	last   LSN
	sealed bool

	referred int64    // bytes of refs
	pieces   [][]byte // reused by write
}

// ref is a payload that belongs to a batch without being in its buffer.
type ref struct {
	at   int // the payload precedes this offset in buf
	data []byte
}

// size is the length of the batch in the file; end is the offset of its end there.
func (b *batch) size() int64 { return int64(len(b.buf)) + b.referred }
func (b *batch) end() int64  { return b.off + b.size() }

// add appends a record to the batch.
func (b *batch) add(r *Record) {
	off := b.end()
	b.count++
	if r.Kind != KindEntry || len(r.Payload) < refPayload {
		b.buf = appendRecord(b.buf, r, b.seg.seeds, off)
		return
	}
	at := len(b.buf)
	b.buf = append(append(b.buf, zeros[:recordHeader]...), r.Head...)
	r.head(crc32.Update(crc32.Checksum(r.Head, castagnoli), castagnoli, r.Payload)).put(b.buf[at:], b.seg.seeds, off)
	b.refs = append(b.refs, ref{len(b.buf), r.Payload})
	b.referred += int64(len(r.Payload))
	b.buf = append(b.buf, zeros[:padded(r.length())-r.length()]...)
}

// holds reports whether the record at an offset of a segment's file is in the batch.
func (b *batch) holds(seg *segment, off int64) bool {
	return b.seg == seg && b.off <= off && off < b.end()
}

// copyOut copies bytes of the batch into p, starting at offset off of the file.
func (b *batch) copyOut(p []byte, off int64) {
	skip := off - b.off
	b.each(func(piece []byte) {
		if skip >= int64(len(piece)) {
			skip -= int64(len(piece))
			return
		}
		p = p[copy(p, piece[skip:]):]
		skip = 0
	})
}

// each calls f with each byte slice of the batch, in order.
func (b *batch) each(f func(piece []byte)) {
	from := 0
	for i := range b.refs {
		f(b.buf[from:b.refs[i].at])
		f(b.refs[i].data)
		from = b.refs[i].at
	}
	f(b.buf[from:])
}

// blanks counts the sectors of the file in which the batch has only zeros.
func (b *batch) blanks() uint32 {
	c := blankCounter{off: b.off}
	b.each(c.add)
	return c.total()
}

// blankCounter counts the sectors of a file in which a range of bytes has only zeros.
type blankCounter struct {
	off    int64 // file offset of the next byte
	filled bool  // the sector at off has a byte other than zero before off
	n      uint32
}

func (c *blankCounter) add(p []byte) {
	for len(p) > 0 {
		n := min(len(p), vfs.SectorSize-int(c.off%vfs.SectorSize))
		c.filled = c.filled || !allZero(p[:n])
		c.off, p = c.off+int64(n), p[n:]
		if c.off%vfs.SectorSize == 0 {
			c.endSector()
		}
	}
}

func (c *blankCounter) endSector() {
	if !c.filled {
		c.n++
	}
	c.filled = false
}

// total ends the range and returns the count.
func (c *blankCounter) total() uint32 {
	if c.off%vfs.SectorSize != 0 {
		c.endSector()
	}
	return c.n
}

// cachePage is the unit in which the system caches files: 4 KiB, or up to 64 KiB on arm64.
var cachePage = int64(os.Getpagesize())

// padding returns the number of zeros needed to fill the last page, if the batch is the first to
// write to that page. The kernel reads an uncached page from disk before a partial write, which
// would delay the commit. The file already contains zeros there.
func (b *batch) padding() int64 {
	if page := (b.end() - 1) / cachePage * cachePage; page >= b.off {
		return min(page+cachePage, b.seg.size) - b.end()
	}
	return 0
}

// write writes the batch to its file, followed by padding zero bytes.
func (b *batch) write(padding int64) error {
	if len(b.refs) == 0 && padding == 0 {
		_, err := b.seg.file.WriteAt(b.buf, b.off)
		return err
	}
	b.pieces = b.pieces[:0]
	b.each(func(piece []byte) { b.pieces = append(b.pieces, piece) })
	b.pieces = append(b.pieces, zeros[:padding])
	_, err := b.seg.file.WritePiecesAt(b.pieces, b.off)
	return err
}

// empty releases the payloads, and the buffer if it is too large to be kept.
func (b *batch) empty() {
	clear(b.refs)
	clear(b.pieces)
	b.refs, b.pieces = b.refs[:0], b.pieces[:0]
	if cap(b.buf) > keepBuffer {
		b.buf = nil
	}
}
