package binlog

import (
	"cmp"
	"fmt"
	"maps"
	"math/bits"
	"slices"
	"strings"
)

// maxRecoveryEntries limits the number of identifiers that recoveryOrder returns. The limit
// corresponds to a binary log file of about 200 MiB.
const maxRecoveryEntries = 1 << 18

// recoveryOrder works around a bug that makes MySQL's crash recovery roll back prepared XA
// transactions. It returns the XA identifiers, mixed with placeholder identifiers, in the order in
// which a binary log file must list them. Recovery inserts the identifiers from that file into a
// red-black tree, and rolls back any prepared transaction that it cannot find in the tree
// afterward.
//
// In MySQL 8.0.29 to 9.7, the tree's comparison is not a strict weak ordering: x is less than y if
// x has a lower format ID or lower data (gtrid and bqual). For example, if x has the lower format
// ID and y has the lower data, each is less than the other, and a lookup can take the wrong branch.
// The comparison is consistent between identifiers with the same format ID. It is also consistent
// between an identifier and a placeholder, because a placeholder's data is higher than all real
// data, and grows with the format ID.
//
// The returned order shapes the tree so that real identifiers with different format IDs are never
// compared. The tree is a perfect binary tree with one subtree for each format ID. The root and
// right half of each subtree are placeholders. All nodes above the subtrees are placeholders too.
// The nodes are listed level by level, because inserting a perfect tree in that order causes no
// rotation.
func recoveryOrder(ids []XAID) ([]XAID, error) {
	byFormat, largest := map[int32][]XAID{}, 0
	for _, x := range ids {
		if x.Format < 0 { // recovery compares the format ID with an unsigned value
			return nil, fmt.Errorf("keep XA transaction %v: its format ID is above 2147483647", x)
		}
		byFormat[x.Format] = append(byFormat[x.Format], x)
		largest = max(largest, len(byFormat[x.Format]))
	}
	formats := slices.Sorted(maps.Keys(byFormat))
	if len(formats) <= 1 {
		return ids, nil
	}
	subtreeSize := 2 << bits.Len(uint(largest)) // includes the placeholder that follows the subtree in sorted order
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
