package powerloss

import (
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
)

const (
	blockSize  = 4096 // granularity, in bytes, at which the old content of overwritten data is saved
	sectorSize = 512  // size of a sector; after a power cut, each sector is either entirely old or entirely new
	// maxOld limits how many blocks per file have their synced content saved in content.old (64
	// MiB). At the limit, the file is synced, as a kernel would do under memory pressure.
	maxOld  = 16384
	maxZero = 1 << 20 // maximum number of zero bytes per write
)

// content is the data of one file: its current content, and the synced content that a power cut
// restores.
type content struct {
	mu     sync.Mutex
	f      *os.File
	size   int64
	synced int64            // the size at the last sync
	old    map[int64][]byte // synced content of the blocks that were modified since the last sync
	shrunk bool             // true if the file was truncated below its synced size since the last sync
}

func newContent(path string) (*content, error) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return nil, fmt.Errorf("create file: %w", err)
	}
	return &content{f: f, old: map[int64][]byte{}}, nil
}

// drop deletes the backing file of an unreachable inode.
func (c *content) drop() {
	_ = c.f.Close()
	_ = os.Remove(c.f.Name())
}

func (c *content) read(p []byte, off int64) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if off >= c.size {
		return 0, nil
	}
	n, err := c.f.ReadAt(p[:min(int64(len(p)), c.size-off)], off)
	if err == io.EOF {
		err = nil
	}
	return n, err
}

func (c *content) write(p []byte, off int64) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := c.saveBlocks(off, off+int64(len(p))); err != nil {
		return err
	}
	if _, err := c.f.WriteAt(p, off); err != nil {
		return err
	}
	c.size = max(c.size, off+int64(len(p)))
	return nil
}

// saveBlocks saves the synced content of a range that is about to change.
func (c *content) saveBlocks(from, to int64) error {
	if len(c.old) > maxOld {
		c.sync()
	}
	to = min(to, c.synced)
	for b := from / blockSize; b*blockSize < to; b++ {
		if _, kept := c.old[b]; kept {
			continue
		}
		p := make([]byte, blockSize)
		if _, err := c.f.ReadAt(p, b*blockSize); err != nil && err != io.EOF {
			return err
		}
		c.old[b] = p
	}
	return nil
}

// resize sets the size. Truncated data reads as zeros if the file grows again.
func (c *content) resize(size int64) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if size < c.size {
		if err := c.saveBlocks(size, c.size); err != nil {
			return err
		}
		c.shrunk = c.shrunk || size < c.synced
	}
	if err := c.f.Truncate(size); err != nil {
		return err
	}
	c.size = size
	return nil
}

// zero fills a range of the file with zeros, without extending the file.
func (c *content) zero(from, to int64) error {
	for to = min(to, c.length()); from < to; from += maxZero {
		if err := c.write(make([]byte, min(maxZero, to-from)), from); err != nil {
			return err
		}
	}
	return nil
}

func (c *content) length() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.size
}

// flush makes everything written so far durable.
func (c *content) flush() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.sync()
}

func (c *content) sync() {
	c.synced, c.shrunk = c.size, false
	clear(c.old)
}

// cut simulates a power cut by reverting the file to its synced state. If a random generator is
// given, a random part of the unsynced writes survives.
func (c *content) cut(chance *rand.Rand) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.shrunk && chance != nil { // a truncation survives completely or not at all
		if chance.IntN(2) == 0 {
			c.sync()
			return nil
		}
		chance = nil
	}
	size := c.synced
	if chance != nil && chance.IntN(2) == 0 {
		size = c.size
	}
	blocks := slices.Sorted(maps.Keys(c.old))
	for _, b := range blocks {
		if err := c.restore(b*blockSize, c.old[b], chance); err != nil {
			return err
		}
	}
	if chance != nil && size > c.synced {
		// Each appended sector may or may not survive the power cut. The file can keep its new size
		// even if the appended data is lost.
		for off := (c.synced + sectorSize - 1) / sectorSize * sectorSize; off < size; off += sectorSize {
			if chance.IntN(2) == 0 {
				continue
			}
			if _, err := c.f.WriteAt(make([]byte, min(sectorSize, size-off)), off); err != nil {
				return err
			}
		}
	}
	if err := c.f.Truncate(size); err != nil {
		return err
	}
	c.size = size
	c.sync()
	return nil
}

// restore writes back the synced content of a block. If a random generator is given, it restores
// only randomly chosen sectors of the block.
func (c *content) restore(off int64, p []byte, chance *rand.Rand) error {
	for i := 0; i < len(p); i += sectorSize {
		if chance != nil && chance.IntN(2) == 0 {
			continue
		}
		if _, err := c.f.WriteAt(p[i:i+sectorSize], off+int64(i)); err != nil {
			return err
		}
	}
	return nil
}
