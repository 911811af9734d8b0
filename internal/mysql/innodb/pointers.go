package innodb

import "slices"

const (
	// firstChild is the lowest number of a non-root page.
	firstChild = 4
	// maxNullColumns is the number of variable-length NULL values that a first record may have.
	maxNullColumns = 2
	// maxPrefix limits the search for the end of a record.
	maxPrefix = 32
)

// pointer refers to the child page whose keys begin at key.
type pointer struct {
	key   []byte
	child uint32
}

// heap infers where the records of a non-leaf page end, and so where their child page numbers are.
type heap struct {
	page
	origins []int // of all records, including deleted ones, ascending
	top     int
	pages   int64 // of the file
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
	for missing := range maxNullColumns + 1 { // the first record shows how many bytes precede an origin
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

// limit returns the end of a record if the next one follows without a gap, with prefix bytes before
// its origin.
func (h heap) limit(origin, prefix int) int {
	if i, _ := slices.BinarySearch(h.origins, origin+1); i < len(h.origins) {
		return h.origins[i] - prefix
	}
	return h.top
}

// plausible reports whether a record can end at an offset.
func (h heap) plausible(origin, end int) bool {
	if end < origin+childBytes || end > h.limit(origin, recordHeader) {
		return false
	}
	child := h.u32(end - childBytes)
	return child >= firstChild && int64(child) < h.pages
}

// fit returns the ends, by origin, of the records that have the page's usual layout. The bytes before
// a header add up to the variable part of a key. The fixed part is the most frequent remainder.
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

// search finds the end of a record with NULL or long values: the last plausible page number before the
// next header. A small number is also plausible when it is read a byte too late.
func (h heap) search(origin int) (end int, ok bool) {
	limit := h.limit(origin, recordHeader)
	for end = limit; end > limit-maxPrefix; end-- {
		if h.plausible(origin, end) && !h.plausible(origin, end-1) {
			return end, true
		}
	}
	return 0, false
}
