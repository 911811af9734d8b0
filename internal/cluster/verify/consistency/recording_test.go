package consistency

import (
	"strings"
	"testing"
)

// A Recording keeps the checksums of ordinary comparisons, up to its size limit. It ignores the
// checksums from repairs, and from comparisons that only confirm an earlier difference.
func TestChecksumsAreRecordedOnlyFromFirstComparison(t *testing.T) {
	r := &Recording{rounds: map[string]recorded{}}
	chunks := []Chunk{{Table: Table{"shop", "orders"}}}
	sums := []Sum{{Rows: 3}}
	r.add(&Round{ID: "a", Chunks: chunks}, sums)
	r.add(&Round{ID: "b", Chunks: chunks, Confirm: true}, sums)
	r.add(&Round{ID: "c", Chunks: chunks, Repair: true}, sums)
	r.add(&Round{ID: "d", Chunks: chunks}, nil)
	if r.Partial() {
		t.Error("the recording is partial below its limit")
	}
	r.chunks = maxRecorded
	r.add(&Round{ID: "e", Chunks: chunks}, sums)
	r.chunks, r.ended = 1, true
	r.add(&Round{ID: "f", Chunks: chunks}, sums)
	if _, ok := r.rounds["a"]; !ok || r.Left() != 1 || !r.Partial() {
		t.Errorf("recorded are %v", r.rounds)
	}
}

// A difference from a recorded checksum is reported, with two exceptions: the chunk's differences
// are only warnings (Chunk.Advisory), or its checksum could not be computed during the recording.
func TestDifferencesFromRecordedChecksumsAreReported(t *testing.T) {
	orders, users := Chunk{Table: Table{"shop", "orders"}}, Chunk{Table: Table{"shop", "users"}}
	grants := Chunk{Table: Table{"mysql", "procs_priv"}, Rule: accountRule}
	was := recorded{[]Chunk{grants, orders, users}, []Sum{{Rows: 9, Xor: 1}, {Unknown: "altered"}, {Rows: 4, Xor: 7}}}
	rows, differs := was.against([]Sum{{Rows: 9, Xor: 2}, {Rows: 5}, {Rows: 4, Xor: 7}})
	if rows != 4 || differs != "" {
		t.Errorf("%d rows, %q", rows, differs)
	}
	if _, differs = was.against([]Sum{{}, {}, {Unknown: "corrupt"}}); !strings.Contains(differs, "corrupt") {
		t.Errorf("a table is unreadable: %q", differs)
	}
	if _, differs = was.against([]Sum{{}, {}, {Missing: true}}); !strings.HasPrefix(differs, "shop.users") {
		t.Errorf("a table is missing: %q", differs)
	}
}
