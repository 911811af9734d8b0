package innodb

import "slices"

const (
	// firstChild is the lowest page number that a child page can have.
	firstChild = 4
	// maxNullColumns is the largest number of NULL variable-length columns that the parser allows
	// for in the first record of a page. The parser infers the header size of all records from that
	// first record. A NULL column has no length byte, so each NULL column makes the first record's
	// header one byte shorter than the usual header.
	maxNullColumns = 2
	// maxPrefix is the maximum number of bytes that heap.search scans backward from a record's
	// header to find the end of the preceding record.
	maxPrefix = 32
)

// pointer is a record of a non-leaf page: a child page number, and the lowest key in that child.
type pointer struct {
	key   []byte
	child uint32
}

// heap is the record area of a non-leaf page. A record's last four bytes are the number of a child
// page, but the record's length is not stored. The methods of heap therefore infer where each
// record ends.
type heap struct {
	page
	origins []int // offsets of all records, including deleted ones, ascending
	top     int
	pages   int64 // number of pages in the file
}

// pointers returns the records of a non-leaf page in key order, except those that it cannot parse.
func (p page) pointers(pages int64) (pointers []pointer) {
	top := min(p.u16(offsetHeapTop), len(p))
	live := p.list(p.next(infimum), top)
	if len(live) == 0 {
		return nil
	}
	h := heap{p, slices.Concat(live, p.list(p.u16(offsetFree), top)), top, pages}
	slices.Sort(h.origins)
	var ends map[int]int
	for missing := range maxNullColumns + 1 { // infer the header size from the first record, for each possible number of NULL columns
		if fitted := h.fit(h.origins[0] - heapStart + missing); len(fitted) >= len(ends) {
			ends = fitted
		}
	}
	for _, origin := range live {
		end, ok := ends[origin]
		if !ok {
			end, ok = h.search(origin)
		}
		if ok {
			pointers = append(pointers, pointer{p[origin : end-childBytes], p.u32(end - childBytes)})
		}
	}
	return pointers
}

// limit returns the offset at which a record would end if the next record followed without a gap.
// The parameter origin identifies the record by the offset of its key. The parameter prefix is the
// number of header bytes that precede the next record's key.
func (h heap) limit(origin, prefix int) int {
	if i, _ := slices.BinarySearch(h.origins, origin+1); i < len(h.origins) {
		return h.origins[i] - prefix
	}
	return h.top
}

// plausible reports whether a record can end at the given offset. It must fit before the next
// record, and end with a valid page number.
func (h heap) plausible(origin, end int) bool {
	if end < origin+childBytes || end > h.limit(origin, recordHeader) {
		return false
	}
	child := h.u32(end - childBytes)
	return child >= firstChild && int64(child) < h.pages
}

// fit finds where the records with the page's most common layout end. It returns a map from each
// record's origin (the offset of its key) to its end offset.
//
// A record's length has a variable part and a fixed part. The variable part is the sum of the
// column lengths that are stored before the record's header. The fixed part is not stored. To infer
// the fixed part, fit estimates each record's length from the distance to the next record,
// subtracts the variable part, and takes the most frequent result.
func (h heap) fit(prefix int) map[int]int {
	variable := func(origin int) (sum int) {
		for _, length := range h.page[origin-prefix : origin-recordHeader] {
			sum += int(length)
		}
		return sum
	}
	fixed, counts := 0, map[int]int{}
	for _, origin := range h.origins {
		remainder := h.limit(origin, prefix) - origin - variable(origin)
		if counts[remainder]++; counts[remainder] > counts[fixed] {
			fixed = remainder
		}
	}
	ends := map[int]int{}
	for _, origin := range h.origins {
		if end := origin + fixed + variable(origin); h.plausible(origin, end) {
			ends[origin] = end
		}
	}
	return ends
}

// search finds the end of a record that has NULL or long values, and therefore lacks the page's
// usual layout. A record of a non-leaf page ends with the number of a child page. The method scans
// backward from the next record's header until it finds a plausible page number. If two adjacent
// offsets both look plausible, it uses the lower one, because a small page number also looks
// plausible when it is read one byte too late.
func (h heap) search(origin int) (end int, ok bool) {
	limit := h.limit(origin, recordHeader)
	for end = limit; end > limit-maxPrefix; end-- {
		if h.plausible(origin, end) && !h.plausible(origin, end-1) {
			return end, true
		}
	}
	return 0, false
}
