package innodb

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
)

const (
	// offsetFlags is the offset of the tablespace flags in page 0. Bits 1 to 4 are set for
	// ROW_FORMAT=COMPRESSED, and bits 6 to 9 encode a page size other than the default.
	offsetFlags     = 54
	defaultPageSize = 16 << 10

	// inodePage is the number of the INODE page, which lists the file's first segments. The list
	// begins at offsetInodes, and has one entry for each segment. Each entry has inodeFixedPart
	// bytes, followed by the numbers of the segment's first pages (up to half an extent). Each
	// index has two segments, and the index's root is the first page of one of them.
	inodePage      = 2
	offsetInodes   = 50
	inodeFixedPart = 64
)

// Tablespace is an InnoDB tablespace file.
type Tablespace struct {
	file     io.ReaderAt
	pageSize int
	pages    int64
	roots    []node // the root of each index, in order of creation
}

// node is a page of a B-tree, with the range of keys in its subtree.
type node struct {
	number uint32
	level  int
	index  uint64
	keys   Range
}

// Open finds the indexes in a tablespace file, given the file's size in bytes. For an unsupported
// format, it returns a Tablespace without indexes.
func Open(ctx context.Context, file io.ReaderAt, size int64) (*Tablespace, error) {
	t := &Tablespace{file: file, pageSize: defaultPageSize}
	header, err := t.read(ctx, 0, heapStart)
	if err != nil {
		return nil, err
	}
	flags := header.u32(offsetFlags)
	compressed, shift := flags>>1&15 != 0, flags>>6&15
	if compressed || (shift != 0 && (shift < 3 || shift > 7)) {
		return t, nil
	}
	if shift != 0 {
		t.pageSize = 512 << shift
	}
	t.pages = size / int64(t.pageSize)
	return t, t.findRoots(ctx)
}

func (t *Tablespace) findRoots(ctx context.Context) error {
	inodes, err := t.read(ctx, inodePage, t.pageSize)
	if err != nil {
		return err
	}
	extent := max(64, 1<<20/t.pageSize)
	for inode := range slices.Chunk(inodes[offsetInodes:], inodeFixedPart+4*extent/2) {
		if len(inode) < inodeFixedPart+4 || inode.u32(4) == 0 { // the segment ID is 0 in unused entries
			continue
		}
		number := inode.u32(inodeFixedPart)
		header, err := t.read(ctx, number, heapStart)
		if err != nil {
			return err
		}
		if header.isRoot() && int64(number) < t.pages {
			t.roots = append(t.roots, node{number: number, level: header.level(), index: header.indexID()})
		}
	}
	slices.SortFunc(t.roots, func(a, b node) int { return cmp.Compare(a.index, b.index) })
	return nil
}

// read returns the first bytes of a page. Bytes beyond the end of the file read as zero.
func (t *Tablespace) read(ctx context.Context, number uint32, bytes int) (page, error) {
	p := make(page, bytes)
	if _, err := t.file.ReadAt(p, int64(number)*int64(t.pageSize)); err != nil && !errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("read page %d: %w", number, err)
	}
	return p, ctx.Err()
}

// walk traverses a B-tree in key order, and calls visit for each node. It descends into a node only
// if visit returns true. It never reads a leaf page, and reads no page twice.
func (t *Tablespace) walk(ctx context.Context, root node, visit func(node) bool) error {
	var seen Bitmap
	var descend func(node) error
	descend = func(n node) error {
		if seen.Has(n.number) || !visit(n) || n.level == 0 {
			return nil
		}
		seen.Add(n.number)
		p, err := t.read(ctx, n.number, t.pageSize)
		if err != nil {
			return err
		}
		for _, child := range n.children(p, t.pages) {
			if err := descend(child); err != nil {
				return err
			}
		}
		return nil
	}
	return descend(root)
}

// children returns the children of a non-leaf node. It returns nil if the node's page has since
// been reused for another index or level.
func (n node) children(p page, pages int64) (children []node) {
	if !p.isIndex() || p.indexID() != n.index || p.level() != n.level {
		return nil
	}
	for i, pointer := range p.pointers(pages) {
		children = append(children, node{pointer.child, n.level - 1, n.index, n.keys})
		if i > 0 { // the first child keeps the parent's lower bound, because its own key is not a valid lower bound
			children[i-1].keys.To, children[i].keys.From = pointer.key, pointer.key
		}
	}
	return children
}
