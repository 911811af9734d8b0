package binlog

import (
	"cmp"
	"fmt"
	"maps"
	"math/bits"
	"slices"
	"strings"
)

// maxRecoveryEntries limits the result of recoveryOrder, to a file of about 200 MiB.
const maxRecoveryEntries = 1 << 18

// recoveryOrder returns the identifiers, with placeholders, in an order in which crash recovery finds
// each of them again. It rolls back a transaction that it does not find.
//
// Recovery inserts them into a red-black tree. Its comparison (8.0.29 to 9.7) is not a strict weak ordering: x is less
// than y if its format ID is lower, or if its data is. It is consistent within one format ID, and with
// placeholders whose data is higher than any other and grows with the format ID. So the result describes a
// perfect tree with a subtree for each format ID, whose root and right half are such placeholders, as are
// all nodes above. Inserting a perfect tree level by level causes no rotation.
func recoveryOrder(ids []XAID) ([]XAID, error) {
	byFormat, largest := map[int32][]XAID{}, 0
	for _, x := range ids {
		if x.Format < 0 { // recovery compares it with an unsigned value
			return nil, fmt.Errorf("keep XA transaction %v: its format ID is above 2147483647", x)
		}
		byFormat[x.Format] = append(byFormat[x.Format], x)
		largest = max(largest, len(byFormat[x.Format]))
	}
	formats := slices.Sorted(maps.Keys(byFormat))
	if len(formats) <= 1 {
		return ids, nil
	}
	subtreeSize := 2 << bits.Len(uint(largest)) // with the node that follows it
	size := subtreeSize << bits.Len(uint(len(formats)-1))
	if size > maxRecoveryEntries {
		return nil, fmt.Errorf("keep %d XA transactions: %d format IDs are too many", len(ids), len(formats))
	}
	sorted, high := make([]XAID, size), strings.Repeat("\xff", 64)
	for i := range sorted {
		sorted[i] = XAID{formats[min(i/subtreeSize, len(formats)-1)], high, high[8:] + fmt.Sprintf("%08d", i)}
	}
	for i, f := range formats {
		copy(sorted[i*subtreeSize:], slices.SortedFunc(slices.Values(byFormat[f]), compareData))
	}
	levels := make([]XAID, 0, size)
	for step := size; step > 1; step /= 2 {
		for i := step/2 - 1; i < size; i += step {
			levels = append(levels, sorted[i])
		}
	}
	return levels, nil
}

func compareData(x, y XAID) int {
	return cmp.Or(cmp.Compare(len(x.Global), len(y.Global)), cmp.Compare(len(x.Branch), len(y.Branch)),
		strings.Compare(x.Global+x.Branch, y.Global+y.Branch))
}
