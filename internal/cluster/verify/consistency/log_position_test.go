package consistency

import (
	"testing"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
)

// Each crash of a master adds a UUID to the cluster's GTID set, so the set can become too large for
// a log entry. An encoded Round must still identify its log position, by a digest of the set. If
// the set does fit, the Round must contain all of it, because earlier releases do not understand
// the digest.
func TestRoundIdentifiesPositionWithManyUUIDs(t *testing.T) {
	for uuids, whole := range map[int]bool{1: true, 1000: true, 5000: false} {
		behind := &gtid.Set{}
		for i := range uuids {
			behind.AddInterval(gtid.Source{UUID: gtid.UUID{1, byte(i >> 8), byte(i)}}, gtid.Interval{First: 1, Last: 100_000})
		}
		exact, other := behind.Clone(), behind.Clone()
		exact.Add(gtid.GTID{Source: gtid.Source{UUID: gtid.UUID{2}}, GNO: 1})
		other.Add(gtid.GTID{Source: gtid.Source{UUID: gtid.UUID{3}}, GNO: 1})
		text, err := (&Round{ID: "x"}).encodeAt(exact)
		if err != nil {
			t.Fatal(err)
		}
		r, err := DecodeRound(text)
		if err != nil || (r.Executed == exact.String()) != whole {
			t.Fatalf("%d UUIDs: a set of %d bytes, %v", uuids, len(r.Executed), err)
		}
		at, err := r.position()
		if err != nil || !at.is(exact) || at.is(behind) || at.is(other) {
			t.Fatalf("%d UUIDs: the position is not identified: %v", uuids, err)
		}
		for have, want := range map[*gtid.Set]uint64{behind: 1, exact: 0} {
			if n, err := at.missing(have); n != want || err != nil {
				t.Errorf("%d UUIDs: %d transactions are missing, want %d: %v", uuids, n, want, err)
			}
		}
		if n, err := at.missing(other); n == 0 && err == nil {
			t.Errorf("%d UUIDs: a server with another transaction has reached the position", uuids)
		}
	}
}
