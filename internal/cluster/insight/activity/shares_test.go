package activity

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/paxos"
)

func TestRecentReadCountsIncludeOnlyTheLastMinute(t *testing.T) {
	var w readWindow
	start := time.Now()
	if s := w.observe(start, nil, 0); s != nil {
		t.Errorf("an unused port reports %+v", s)
	}
	// The test takes 99 samples of the cumulative read counts. Member 1's count grows by one in
	// each of the first 10 samples, and member 2's count in each of the first 50.
	const window = uint64(shareWindow / sampleEvery)
	for i := uint64(1); i < 100; i++ {
		want := map[paxos.NodeID]uint64{}
		for j := i - min(i, window) + 1; j <= i; j++ {
			for id, last := range map[paxos.NodeID]uint64{1: 10, 2: 50} {
				if j <= last {
					want[id]++
				}
			}
		}
		got := w.observe(start.Add(time.Duration(i)*sampleEvery), map[uint64]uint64{1: min(i, 10), 2: min(i, 50)}, 7)
		if !maps.Equal(got.Recent, want) || got.Reads != min(i, 10)+min(i, 50) || got.FollowerReads != 7 || uint64(len(w.samples)) > window {
			t.Fatalf("sample %d: got %+v with %d samples, want %v", i, got, len(w.samples), want)
		}
	}
}

// Each member's share of the reads is computed from the counts that the splitting ports report.
// Counts reported by an unreachable member must be ignored.
func TestDistributionOfReadsAcrossMembers(t *testing.T) {
	members := []api.MemberStatus{
		{ID: 1, Role: "voter", Alive: true, Split: &api.SplitReads{Recent: map[paxos.NodeID]uint64{2: 20, 3: 10, 9: 5}}},
		{ID: 2, Role: "voter", Alive: true, Split: &api.SplitReads{Recent: map[paxos.NodeID]uint64{2: 10}}},
		{ID: 3, Role: "learner", Split: &api.SplitReads{Recent: map[paxos.NodeID]uint64{1: 500}}},
		{ID: 4, Role: "witness", Alive: true},
	}
	want := []api.ReadShare{{ID: 1}, {ID: 2, Reads: 30, Share: 0.75}, {ID: 3, Reads: 10, Share: 0.25}}
	if got := ReadShares(members); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	members[0].Split, members[1].Split = nil, &api.SplitReads{Reads: 10}
	if got := ReadShares(members); got != nil {
		t.Errorf("without recent reads: %v", got)
	}
}
