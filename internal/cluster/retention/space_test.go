package retention

import (
	"slices"
	"testing"
	"time"

	"github.com/phxsql/phxsql/paxos"
)

func TestNearlyFullDiskIsReportedOnlyIfLogCannotBePurged(t *testing.T) {
	var s space
	now := time.Unix(1e9, 0)
	for _, step := range []struct {
		what                        string
		after                       time.Duration
		free, limit                 int64
		retained, purged, exhausted bool
	}{
		{"the data fills the volume", time.Minute, 10 * mib, 128 * mib, false, false, false},
		{"members have not flushed yet", time.Second, 10 * mib, 128 * mib, true, false, false},
		{"purges keep up", time.Minute, 10 * mib, 128 * mib, true, true, false},
		{"stuck within the limit", time.Minute, 10 * mib, gib, true, false, false},
		{"stuck with space left", time.Minute, 200 * mib, 128 * mib, true, false, false},
		{"stuck in the reserve", time.Second, 150 * mib, 128 * mib, true, false, true},
		{"a purge frees too little", time.Second, 200 * mib, 128 * mib, true, true, true},
		{"the reserve is free", time.Second, 256 * mib, 128 * mib, true, false, false},
		{"stuck again", time.Minute, 150 * mib, 128 * mib, true, false, true},
		{"nothing is left to purge", time.Second, 150 * mib, 128 * mib, false, false, false},
	} {
		now = now.Add(step.after)
		s.note(now, usage{size: gib, free: step.free, log: 512 * mib}, step.limit, step.retained, step.purged)
		if s.exhausted != step.exhausted {
			t.Fatalf("%s: exhausted is %v", step.what, s.exhausted)
		}
	}
}

func TestWritesRequireQuorumWithFreeDiskSpace(t *testing.T) {
	// Each character is a member: d is a data node, w is a witness, l is a learner, and "-" is a
	// data node that is down. Upper case means that the member is out of disk space.
	for members, want := range map[string][]paxos.NodeID{
		"d": nil, "D": {1}, "Ddd": nil, "DDd": {1, 2}, "Dd-": {1}, "d--": nil, "d-W": {3}, "D-w": {1}, "Ddw": nil, "dL": nil, "Dww": {1},
	} {
		var hs []memberPosition
		for i, c := range members {
			hs = append(hs, memberPosition{
				id: paxos.NodeID(i + 1), engine: c == 'd' || c == 'D' || c == '-',
				witness: c == 'w' || c == 'W', alive: c != '-', exhausted: c >= 'A' && c <= 'Z',
			})
		}
		if got := lackingSpace(hs); !slices.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", members, got, want)
		}
	}
}
