package replica

import (
	"encoding/binary"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/phxsql/phxsql/paxos"
	"github.com/phxsql/phxsql/vfs"
	"github.com/phxsql/phxsql/wal"
)

// TestQuorumLossRecoveryKeepsAllAcceptedEntries simulates the permanent failure of two of three
// members, and forces a new membership on the survivor. Any value that the survivor has accepted
// may already have reached a majority. Each of those values must therefore be chosen at its
// original instance. Older membership entries among those values must not replace the forced
// membership.
func TestQuorumLossRecoveryKeepsAllAcceptedEntries(t *testing.T) {
	mem := vfs.NewMem()
	l := openLog(t, mem)
	voters := func(cluster string, ids ...paxos.NodeID) paxos.Members {
		ms := paxos.Members{Cluster: cluster}
		for _, id := range ids {
			ms.List = append(ms.List, paxos.Member{ID: id, Role: paxos.Voter})
		}
		return ms
	}
	old, now := voters("old", 1, 2, 3), voters("new", 1)
	var recs []wal.Record
	for i := paxos.Instance(1); i <= 9; i++ {
		e := paxos.Entry{Instance: i, Ballot: paxos.Ballot{Round: 4, Node: 3}, Kind: paxos.Normal, Data: fmt.Appendf(nil, "value %d", i)}
		switch i {
		case 1:
			e.Kind, e.Data = paxos.Membership, old.Encode()
		case 8: // this entry was not chosen yet when the other members failed
			e.Kind, e.Data = paxos.Membership, voters("old", 1, 2, 3, 4).Encode()
		}
		recs = append(recs, wal.Record{Kind: wal.KindEntry, Index: uint64(i), Payload: paxos.AppendEntry(nil, e)})
	}
	mark := func(n uint64) []byte { return binary.LittleEndian.AppendUint64(nil, n) }
	recs = append(recs,
		wal.Record{Kind: wal.KindState, Key: stateBallot, Head: mark(4), Payload: mark(3)},
		wal.Record{Kind: wal.KindState, Key: stateChosen, Payload: mark(5)},
		wal.Record{Kind: wal.KindState, Key: stateMembers, Head: mark(1), Payload: old.Encode()})
	if _, err := l.Append(recs...); err != nil {
		t.Fatal(err)
	}
	if err := ForceMembership(l, 0, now); err != nil {
		t.Fatal(err)
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}

	l = openLog(t, mem)
	r := open(t, l)
	if got := r.Core().Members(); got.Cluster != "new" || len(got.List) != 1 {
		t.Fatalf("it starts with the members %+v", got)
	}
	var chosen []string
	at := paxos.Time(5 * time.Second) // leases of the old members have expired
	r.Step(at, paxos.Event{Kind: paxos.EventCandidacy, Able: true})
	for range 20 {
		at = at.Add(100 * time.Millisecond)
		r.Step(at, paxos.Event{Kind: paxos.EventTick})
		for _, out := range []Output{flush(t, r, at), syncAll(t, l, r, at)} {
			for _, e := range out.Chosen {
				if e.Kind == paxos.Normal {
					chosen = append(chosen, fmt.Sprintf("%d: %s", e.Instance, e.Data))
				}
			}
		}
	}
	if want := []string{"6: value 6", "7: value 7", "9: value 9"}; !slices.Equal(chosen, want) {
		t.Errorf("values chosen after the mark: %q, want %q", chosen, want)
	}
	if got := r.Core().Members(); !r.Core().Leadership().Ready || got.Cluster != "new" || len(got.List) != 1 {
		t.Errorf("leader ready: %v, members %+v", r.Core().Leadership().Ready, got)
	}
	e, err := r.Read(10)
	if err != nil || e.Kind != paxos.Membership || string(e.Data) != string(now.Encode()) {
		t.Errorf("last entry is %+v, %v, want the new membership", e, err)
	}
}

func TestQuorumLossRecoveryRejectsEmptyLog(t *testing.T) {
	if err := ForceMembership(openLog(t, vfs.NewMem()), 0, single()); err == nil {
		t.Error("ForceMembership succeeded on a group with no chosen entries")
	}
}
