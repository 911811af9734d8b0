package innodb

import "iter"

// Bitmap is a set of page numbers: bit n%8 of byte n/8 stands for page n.
type Bitmap []byte

// Has reports whether the set contains a page.
func (b Bitmap) Has(page uint32) bool { return int(page/8) < len(b) && b[page/8]&(1<<(page%8)) != 0 }

// Growth returns the number of bytes by which the bitmap would grow if the page were added.
func (b Bitmap) Growth(page uint32) int { return max(0, int(page/8)+1-len(b)) }

// Add inserts a page.
func (b *Bitmap) Add(page uint32) {
	*b = append(*b, make([]byte, b.Growth(page))...)
	(*b)[page/8] |= 1 << (page % 8)
}

// All yields the pages in ascending order.
func (b Bitmap) All() iter.Seq[uint32] {
	return func(yield func(uint32) bool) {
		for i, bits := range b {
			for page := 8 * uint32(i); bits != 0; page, bits = page+1, bits>>1 {
				if bits&1 != 0 && !yield(page) {
					return
				}
			}
		}
	}
}

// Intersect returns the pages that are in both sets.
func (b Bitmap) Intersect(other Bitmap) Bitmap {
	both := make(Bitmap, min(len(b), len(other)))
	for i := range both {
		both[i] = b[i] & other[i]
	}
	return both
}

func (b Bitmap) remove(other Bitmap) {
	for i := range min(len(b), len(other)) {
		b[i] &^= other[i]
	}
}
