package sqladmin

import "testing"

func TestPurgeKeepsNewestBinlogsWithinSizeLimit(t *testing.T) {
	files := []binlogFile{{size: 10}, {size: 10}, {size: 10}, {size: 5}}
	for size, want := range map[int64]int{0: 2, 24: 2, 25: 1, 34: 1, 35: 0} {
		if got := firstRetained(files, size); got != want {
			t.Errorf("within %d bytes: file %d, want %d", size, got, want)
		}
	}
	if got := firstRetained(files[:2], 0); got != 0 {
		t.Errorf("of two files: file %d", got)
	}
}
