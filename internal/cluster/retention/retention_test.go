package retention

import (
	"slices"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/paxos"
)

// When the log exceeds its limit, an entry is trimmed only if it is durable on a majority of all
// voters, on the local server, and on every member that is receiving a clone.
func TestForcedTrimRemovesOnlyEntriesDurableOnMajority(t *testing.T) {
	data := func(held paxos.Instance) memberPosition { return memberPosition{engine: true, held: held} }
	unverified := func(held paxos.Instance) memberPosition {
		return memberPosition{engine: true, unverified: true, held: held}
	}
	self := func(held paxos.Instance) memberPosition { return memberPosition{engine: true, self: true, held: held} }
	for _, c := range []struct {
		name string
		hs   []memberPosition
		want paxos.Instance
	}{
		{"one of three is away", []memberPosition{self(90), data(80), data(10)}, 80},
		{"two of three are away", []memberPosition{self(90), data(20), data(10)}, 20},
		{"the own engine is behind", []memberPosition{self(30), data(80), data(90)}, 30},
		{"alone", []memberPosition{self(90)}, 90},
		{"a learner does not count", []memberPosition{self(90), {held: 5}}, 90},
		{"but gets a copy", []memberPosition{self(90), {held: 5, copying: true}}, 5},
		{"new data are no copy yet", []memberPosition{self(90), data(10), unverified(80)}, 10},
		{"two with data, one of them new, and a witness", []memberPosition{self(90), unverified(80), {witness: true, held: 90}}, 0},
		{"a witness is no copy of the data", []memberPosition{self(90), data(10), {witness: true, held: 90}}, 10},
		{"on the witness, too", []memberPosition{data(90), data(10), {witness: true, self: true, held: 90}}, 10},
		{"one with data among witnesses", []memberPosition{self(90), {witness: true, held: 90}, {witness: true, held: 90}}, 0},
	} {
		if got := forcedTrimPosition(c.hs); got != c.want {
			t.Errorf("%s: trimmed through %d, want %d", c.name, got, c.want)
		}
	}
}

// A member whose agent has restarted announces an unverified clone without any rebuild progress.
// The clone is not a reliable copy, and it holds back a forced trim only while it can catch up.
// Like an announced rebuild, it must also make progress.
func TestForcedTrimWithUnverifiedCloneAfterRestart(t *testing.T) {
	for _, c := range []struct {
		name        string
		replicating bool
		problems    []api.Problem
		age         time.Duration
		rebuild     *api.RebuildProgress
		later       func(*peers.Announcement) // changes the announcement that follows after stalledAfter
		third, want paxos.Instance
	}{
		{name: "the clone is not a reliable copy", third: 10, want: 10},
		{name: "it is catching up", replicating: true, third: 80, want: 50},
		{name: "it does not replicate", third: 80, want: 80},
		{name: "its server hangs", replicating: true, problems: []api.Problem{{Name: "engine_stalled"}}, third: 80, want: 80},
		{name: "it is down", replicating: true, age: peers.AliveFor, third: 80, want: 80},
		{name: "its applier is stuck", replicating: true, later: func(an *peers.Announcement) { an.Member.Log.Chosen++ }, third: 80, want: 80},
		{name: "it applies", replicating: true, later: func(an *peers.Announcement) { an.Member.Log.Applied = 60 }, third: 80, want: 50},
		{name: "a rebuild begins", rebuild: &api.RebuildProgress{}, third: 80, want: 50},
		{name: "a rebuild is stuck", rebuild: &api.RebuildProgress{}, later: func(an *peers.Announcement) { an.Member.Rebuild.Rate++ }, third: 80, want: 80},
		{name: "it clones", rebuild: &api.RebuildProgress{}, later: func(an *peers.Announcement) { an.Member.Rebuild.Bytes++ }, third: 80, want: 50},
		{name: "it verifies", rebuild: &api.RebuildProgress{}, later: func(an *peers.Announcement) { an.Member.Rebuild.Rows++ }, third: 80, want: 50},
	} {
		an := peers.Announcement{Unverified: true, CatchingUp: c.replicating}
		an.Member.State = api.StateStarting
		an.Member.Log.Durable = 50
		an.Member.Problems = c.problems
		an.Member.Rebuild = c.rebuild
		clone := memberPosition{engine: true}
		watch := rebuildWatch{}
		now := time.Now()
		clone.setAnnounced(&an, c.age, &watch, now)
		if c.later != nil {
			c.later(&an)
			clone = memberPosition{engine: true}
			clone.setAnnounced(&an, c.age, &watch, now.Add(stalledAfter))
		}
		hs := []memberPosition{{engine: true, self: true, held: 90}, clone, {engine: true, held: c.third}}
		if got := forcedTrimPosition(hs); got != c.want {
			t.Errorf("%s: trimmed through %d, want %d", c.name, got, c.want)
		}
	}
}

// The alarm for a large log is raised before the log reaches its limit, and does not flap.
func TestAlarmForLargeLogFiresEarlyWithoutFlapping(t *testing.T) {
	for _, c := range []struct {
		what      string
		was       bool
		size      int64
		more, now bool
		want      bool
	}{
		{"nearly full, and held back", false, 76, true, false, true},
		{"held back, and small", false, 75, true, false, false},
		{"nearly full, and about to be trimmed", false, 90, true, true, false},
		{"trimmed a little, and still held back", true, 90, true, true, true},
		{"nearly full of what is kept anyway", true, 90, false, false, false},
		{"small again", true, 60, true, true, false},
	} {
		if got := shouldWarn(c.was, c.size, 100, c.more, c.now); got != c.want {
			t.Errorf("%s: alarm %v", c.what, got)
		}
	}
}

// A member or reader is listed as preventing a trim if it needs entries that could otherwise be
// trimmed.
func TestMembersAndReadersThatPreventTrimmingAreListed(t *testing.T) {
	by := heldBy([]memberPosition{{id: 1, held: 99}, {id: 2, held: 40}}, map[string]paxos.Instance{"late": 98, "near": 99, "away": 0}, 100)
	if !slices.Equal(by.members, []paxos.NodeID{2}) || !slices.Equal(by.readers, []string{"away", "late"}) {
		t.Errorf("%+v", by)
	}
}

func TestLogIsRetainedForMembersBackupsAndReadersUpToItsLimit(t *testing.T) {
	members := []memberPosition{{engine: true, self: true, held: 90}, {engine: true, held: 80}, {engine: true, held: 50}}
	for _, c := range []struct {
		name                   string
		archived, reader, want paxos.Instance
	}{
		{"a member lags", 100, 100, 50},
		{"the backup lags", 20, 100, 20},
		{"nothing is backed up", 0, 100, 0},
		{"a reader lags", 100, 30, 30},
	} {
		readers := map[string]paxos.Instance{"current": 100, "other": c.reader}
		if got := trimPosition(members, c.archived, readers, false); got != c.want {
			t.Errorf("%s: trimmed through %d, want %d", c.name, got, c.want)
		}
		if got := trimPosition(members, c.archived, readers, true); got != 80 {
			t.Errorf("%s: trimmed through %d at the limit, want the majority's 80", c.name, got)
		}
	}
}
