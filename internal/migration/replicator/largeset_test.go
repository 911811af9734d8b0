package replicator

import (
	"context"
	"testing"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

// An import and a cut-over each store a GTID set in the replicated settings. Nothing is lost even
// if the set exceeds the size limit for one settings change. Small sets keep the format that
// earlier releases read.
func TestGTIDSetWithManyUUIDsIsStoredWithoutLoss(t *testing.T) {
	s := &journal.Settings{}
	change := func(_ context.Context, compute func(*journal.Settings) (entry.Change, error)) (*journal.Settings, error) {
		c, err := compute(s)
		if err == nil {
			_, err = c.Encode()
		}
		s = s.After(s.At+1, c)
		return s, err
	}
	store := func(uuids int) (text, stored string) {
		set := &gtid.Set{}
		for i := range uuids {
			set.AddInterval(gtid.Source{UUID: gtid.UUID{1, byte(i >> 8), byte(i)}}, gtid.Interval{First: 1, Last: 100_000})
		}
		stored, err := storeSet(t.Context(), change, set.String())
		if err != nil || checkStored(s, stored) != nil {
			t.Fatalf("%d UUIDs are not stored: %v", uuids, err)
		}
		return set.String(), stored
	}
	if text, stored := store(500); stored != text || loadSet(s, stored) != text {
		t.Errorf("a small set is stored as %.50s", stored)
	}
	atCutover, stored := store(5000)
	if _, err := endedKey.Store(t.Context(), change, "", Ended{GTIDs: stored}); err != nil {
		t.Fatal(err)
	}
	atStart, stored := store(5001)
	if _, err := stateKey.Store(t.Context(), change, "", State{GTIDs: stored}); err != nil {
		t.Fatal(err)
	}
	_, abandoned := store(5002)
	store(5003)
	if e, _ := lastCutover(s); e.GTIDs != atCutover {
		t.Errorf("the set of the cut-over has %d of %d bytes", len(e.GTIDs), len(atCutover))
	}
	st, _ := ReadState(s)
	if set, err := st.initial(); err != nil || set.String() != atStart {
		t.Errorf("the set of the import is not restored: %v", err)
	}
	if checkStored(s, abandoned) == nil {
		t.Error("the parts of an unused set remain")
	}
}
