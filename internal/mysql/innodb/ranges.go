package innodb

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"sort"
)

// Range contains the keys from From up to, but not including, To. Keys are in InnoDB's storage format.
// An empty bound is unlimited.
type Range struct {
	From []byte `json:"f,omitempty"`
	To   []byte `json:"t,omitempty"`
}

// rangeOverhead is the memory that a Range needs in addition to its keys, in bytes.
const rangeOverhead = 64

// IndexRanges holds key ranges of one index, in index order.
type IndexRanges struct {
	// Position identifies the index by its order of creation in the tablespace, starting at 0. The
	// index ID cannot be used, because it differs between servers.
	Position uint    `json:"position"`
	Order    Order   `json:"order"`
	Ranges   []Range `json:"ranges"`
}

// Order approximates the collation of an index.
type Order string

// The key orders. The binary order also suits integers, decimals and dates, which InnoDB stores so
// that they sort bytewise.
const (
	binaryOrder     Order = "binary"
	caseInsensitive Order = "case-insensitive"
	descending      Order = "descending"
)

func (o Order) compare(a, b []byte) int {
	switch o {
	case caseInsensitive:
		return slices.CompareFunc(a, b, func(x, y byte) int { return cmp.Compare(lower(x), lower(y)) })
	case descending:
		return bytes.Compare(b, a)
	default:
		return bytes.Compare(a, b)
	}
}

func lower(c byte) byte {
	if 'A' <= c && c <= 'Z' {
		return c + 'a' - 'A'
	}
	return c
}

func (x IndexRanges) overlaps(keys Range) bool {
	before := func(from, to []byte) bool { return len(from) == 0 || len(to) == 0 || x.Order.compare(from, to) < 0 }
	i := sort.Search(len(x.Ranges), func(i int) bool { return before(keys.From, x.Ranges[i].To) })
	return i < len(x.Ranges) && before(x.Ranges[i].From, keys.To)
}

// AddPages adds to a bitmap the leaf pages that hold the given key ranges, and the non-leaf pages
// above them.
func (t *Tablespace) AddPages(ctx context.Context, pages *Bitmap, indexes ...IndexRanges) error {
	for _, x := range indexes {
		if x.Position >= uint(len(t.roots)) {
			continue
		}
		err := t.walk(ctx, t.roots[x.Position], func(n node) bool {
			if !x.overlaps(n.keys) {
				return false
			}
			pages.Add(n.number)
			return true
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// Translate converts a set of pages to key ranges. It also returns those of the given pages that it
// has not converted. The parameter budget points to the number of bytes of memory that the ranges
// may use. Translate decreases that number, and adds no more ranges when it reaches zero.
func (t *Tablespace) Translate(ctx context.Context, pages Bitmap, budget *int) (indexes []IndexRanges, rest Bitmap, err error) {
	rest = slices.Clone(pages)
	for position, root := range t.roots {
		x, remaining := IndexRanges{Position: uint(position)}, *budget
		var leaves int
		if x.Ranges, leaves, err = t.ranges(ctx, root, pages, &remaining); err != nil {
			return nil, nil, err
		}
		found, err := t.chooseOrder(ctx, &x, pages, leaves)
		if err != nil {
			return nil, nil, err
		}
		if x.Order != "" {
			indexes, *budget = append(indexes, x), remaining
			rest.remove(found)
		}
	}
	return indexes, rest, nil
}

// ranges returns the key ranges and the number of the cached leaf pages of one index. The parameter
// pages is the set of cached pages. A subtree is skipped if its root is not cached, because the
// parent of a cached page is nearly always cached too.
func (t *Tablespace) ranges(ctx context.Context, root node, pages Bitmap, budget *int) (ranges []Range, leaves int, err error) {
	err = t.walk(ctx, root, func(n node) bool {
		if !pages.Has(n.number) || *budget <= 0 {
			return false
		}
		if n.level > 0 {
			return true
		}
		if len(ranges) == 0 || !bytes.Equal(ranges[len(ranges)-1].To, n.keys.From) {
			ranges, *budget = append(ranges, Range{From: bytes.Clone(n.keys.From)}), *budget-rangeOverhead-len(n.keys.From)
		}
		last := &ranges[len(ranges)-1]
		last.To, *budget = bytes.Clone(n.keys.To), *budget+len(last.To)-len(n.keys.To)
		leaves++
		return false
	})
	return ranges, leaves, err
}

// chooseOrder guesses how an index sorts its keys, because the tablespace is read without table
// definitions. For each candidate order, it translates the key ranges in x back to pages, and
// compares them with the wanted pages. The score is the number of wanted pages found, minus the
// number of other pages found.
//
// chooseOrder stores the best order in x, and returns the pages found with it. The parameter leaves
// is the number of wanted leaf pages. If no score exceeds half of that number, x.Order stays empty.
func (t *Tablespace) chooseOrder(ctx context.Context, x *IndexRanges, wanted Bitmap, leaves int) (found Bitmap, err error) {
	best := leaves / 2
	for _, order := range []Order{binaryOrder, caseInsensitive, descending} {
		if best >= leaves {
			break
		}
		var pages Bitmap
		if err := t.AddPages(ctx, &pages, IndexRanges{x.Position, order, x.Ranges}); err != nil {
			return nil, err
		}
		score := 0
		for page := range pages.All() {
			if wanted.Has(page) {
				score++
			} else {
				score--
			}
		}
		if score > best {
			best = score
			x.Order = order
			found = pages
		}
	}
	return found, nil
}
