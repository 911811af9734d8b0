package replica

import (
	"reflect"
	"slices"
	"testing"

	"github.com/phxsql/phxsql/paxos"
)

// sumAfter returns the running checksum (a history) of a log, without the log's first skip entries.
// Each character of the log string is one entry: a dot is a no-op, and any other character is a
// value.
func sumAfter(skip int, log string) *history {
	h := historyAfter(paxos.Instance(skip))
	for i := skip; i < len(log); i++ {
		e := paxos.Entry{Instance: paxos.Instance(i + 1), Kind: paxos.Noop}
		if log[i] != '.' {
			e.Kind, e.Data = paxos.Normal, []byte{log[i]}
		}
		h.add(&e)
	}
	return &h
}

func TestPrefixesOfSameLogDoNotConflict(t *testing.T) {
	log := string(slices.Repeat([]byte("a..bcd.e"), maxCheckpoints/4))
	for end := range len(log) {
		for skip := range end {
			for _, other := range []*history{sumAfter(0, log), sumAfter(3, log[:40]), sumAfter(end/2, log[:end])} {
				if i := sumAfter(skip, log[:end]).conflict(other); i != 0 {
					t.Fatalf("entries %d to %d conflict at %d with %+v", skip+1, end, i, other)
				}
			}
		}
	}
}

func TestDivergedHistoriesConflict(t *testing.T) {
	for other, want := range map[string]paxos.Instance{
		"a.bcd.":      6,  // a new term begins at a different instance
		"a.bcdef.x":   9,  // the first value of the last term differs
		"a.bcxef.":    8,  // a value differs within a term that has ended
		"a.bcdef.gxi": 11, // a value differs within the last term
		"a.bcdefg":    8,  // the last term never began
	} {
		a, b := sumAfter(0, "a.bcdef.ghi"), sumAfter(0, other)
		if a.conflict(b) != want || b.conflict(a) != want {
			t.Errorf("%s: conflict at %d and %d, want %d", other, a.conflict(b), b.conflict(a), want)
		}
	}
}

func TestMemberStartedFromSnapshotAdoptsChecksumsOfMatchingPeer(t *testing.T) {
	const log, mixed = "a.bcdefghi", "a.bcdefXhi"
	if i := sumAfter(4, mixed).conflict(sumAfter(0, log)); i != 0 {
		t.Fatalf("a history without a checkpoint conflicts at %d", i)
	}
	late := sumAfter(4, mixed[:6])
	for _, other := range []string{log[:5], log[:7], "a.bcdX"} {
		late.extendBack(sumAfter(0, other))
		if late.from != 6 {
			t.Fatalf("%s was adopted", other)
		}
	}
	late.extendBack(sumAfter(0, log[:6]))
	for i := 6; i < len(mixed); i++ {
		late.add(&paxos.Entry{Instance: paxos.Instance(i + 1), Kind: paxos.Normal, Data: []byte{mixed[i]}})
	}
	if late.conflict(sumAfter(0, mixed)) != 0 || late.conflict(sumAfter(0, log)) != 10 {
		t.Errorf("conflicts at %d with itself and %d with the other history", late.conflict(sumAfter(0, mixed)), late.conflict(sumAfter(0, log)))
	}
}

func FuzzGuardCodec(f *testing.F) {
	m := mark{recovered: 1, start: 2, startID: 3, promised: paxos.Ballot{Round: 4, Node: 5}, last: 6}
	f.Add((&report{challenge: 1, echo: 2, asks: true, token: 3, conflict: 4, sender: m, history: *sumAfter(0, "a.bc")}).encode())
	f.Add((&guardRecord{ownRecord{1, 2, 3, []uint64{4, 5}, *sumAfter(1, "a.bc.")}, []peerRecord{{2, m, 7}}}).record(0).Payload)
	f.Fuzz(func(t *testing.T, b []byte) {
		var rep, repAgain report
		if rep.decode(b) == nil && (repAgain.decode(rep.encode()) != nil || !reflect.DeepEqual(rep, repAgain)) {
			t.Errorf("%+v became %+v", rep, repAgain)
		}
		var rec, recAgain guardRecord
		if rec.decode(b) == nil && (recAgain.decode(rec.record(0).Payload) != nil || !reflect.DeepEqual(rec, recAgain)) {
			t.Errorf("%+v became %+v", rec, recAgain)
		}
	})
}
