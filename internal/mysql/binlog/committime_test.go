package binlog

import (
	"errors"
	"testing"
	"time"
)

// The timestamp in an event header is the second in which the transaction began. The test data has
// only short transactions, so each commit time must be within a few seconds of that timestamp. The
// data comes from a real server, and has both tagged and untagged GTIDs.
func TestCommitTimeIsShortlyAfterHeaderTimestamp(t *testing.T) {
	found := map[Type]int{}
	for _, e := range mixed(t) {
		h, err := ParseHeader(e)
		if err != nil {
			t.Fatal(err)
		}
		at, err := CommitTime(e)
		if h.Type != GTID && h.Type != GTIDTagged {
			if err == nil {
				t.Errorf("a %v event has commit time %v", h.Type, at)
			}
			continue
		}
		found[h.Type]++
		if late := at.Sub(time.Unix(int64(h.Timestamp), 0)); err != nil || late < 0 || late > 5*time.Second {
			t.Errorf("%v event of %v committed at %v, %v", h.Type, time.Unix(int64(h.Timestamp), 0).UTC(), at, err)
		}
	}
	if found[GTID] == 0 || found[GTIDTagged] == 0 {
		t.Errorf("seen %v, want both types", found)
	}
	want := time.UnixMicro(1_700_000_000_123_456).UTC()
	if at, err := CommitTime(AppendGTID(nil, Transaction{}, 1, want, 0)); err != nil || !at.Equal(want) {
		t.Errorf("got %v, %v, want %v", at, err, want)
	}
}

func TestServerVersionOfRecordedEvents(t *testing.T) {
	for _, e := range mixed(t) {
		if got, want := ServerVersion(e), map[Type]uint32{GTID: 90704}[Event(e).Type()]; got != want {
			t.Fatalf("got %d, want %d", got, want)
		}
	}
}

func FuzzCommitTime(f *testing.F) {
	f.Add(AppendGTID(nil, Transaction{}, 1, time.Unix(9, 0), 0))
	f.Fuzz(func(t *testing.T, b []byte) {
		if _, err := CommitTime(b); err != nil && !errors.Is(err, ErrMalformed) {
			t.Errorf("unexpected error: %v", err)
		}
	})
}
