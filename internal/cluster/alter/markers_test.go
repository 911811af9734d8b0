package alter

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
)

func gtidOf(n int) gtid.GTID {
	return gtid.GTID{Source: gtid.Source{UUID: gtid.UUID{1}}, GNO: int64(n)}
}

// A follower commits each concurrent ALTER TABLE under a GTID of its own, called a marker. If the
// statement fails to commit, a later statement may reuse the marker. The stored mapping from the
// failed statement to the marker must then be removed. Here every third statement fails to commit,
// and the agent restarts after each one.
func TestGTIDOfFailedAlterIsReusedSafely(t *testing.T) {
	dir, executed := t.TempDir(), &gtid.Set{}
	var last gtid.GTID // the newest statement that has committed
	for n := 1; n <= 5*keptMarkers; n++ {
		m, err := openMarkers(dir)
		if err != nil {
			t.Fatal(err)
		}
		marker, err := m.allocate(gtid.UUID{9}, executed)
		if err != nil || executed.Contains(marker) {
			t.Fatalf("allocated %v: %v", marker, err)
		}
		for statement, old := range m.pairs() {
			if old == marker {
				t.Fatalf("%v would pass for the marker of %v before it is released", marker, statement)
			}
		}
		if (n > 1 && !executed.Contains(m.pairs()[last])) || len(m.pairs()) > keptMarkers {
			t.Fatalf("after statement %v, the pairs are %v", last, m.pairs())
		}
		if err := m.record(gtidOf(n), marker); err != nil {
			t.Fatal(err)
		}
		if n%3 != 0 {
			executed.Add(marker)
			last = gtidOf(n)
		}
	}
	if executed.Intervals() != 1 {
		t.Errorf("the markers are not consecutive: %v", executed)
	}
}

func TestDamagedMarkersFileIsRefused(t *testing.T) {
	for _, text := range []string{"", "{", `{"x":"y"}`} {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, markersFile), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := openMarkers(dir); err == nil {
			t.Errorf("%q was accepted", text)
		}
	}
}
