package placement

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/capacity"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

// statusOf parses a list such as "a b:witness -", in which a dash is a member without a zone.
func statusOf(text string) (members []api.MemberStatus) {
	for field := range strings.FieldsSeq(text) {
		zone, role, other := strings.Cut(field, ":")
		if !other {
			role = "voter"
		}
		members = append(members, api.MemberStatus{Role: role, Zone: strings.TrimPrefix(zone, "-")})
	}
	return members
}

func TestZoneIsReportedIfItsLossWouldBreakQuorum(t *testing.T) {
	for members, want := range map[string]bool{
		"- - -": false, "a": false, "a b c": false, "a - -": false, "a a b b c:witness": false, "a b c a:learner a:learner": false,
		"a a b": true, "a a a": true, "a a -": true, "a b a:witness": true, "a a b c": true, "a a a b c": true,
	} {
		if got := ZoneProblems(statusOf(members)); (got != nil) != want {
			t.Errorf("%s: got %v", members, got)
		}
	}
}

// The status reports a problem if switchover.prefer lists no member that could be the master.
func TestPreferredMembersMustIncludeVoter(t *testing.T) {
	members := []api.MemberStatus{{ID: 1, Role: "voter"}, {ID: 2, Role: "learner"}, {ID: 3, Role: "witness"}}
	for prefer, want := range map[string]bool{"": false, "1": false, "9,1": false, "9": true, "2,3": true} {
		if got := PreferredMemberProblems(members, &config.Switchover{Prefer: prefer}); (got != nil) != want {
			t.Errorf("%q: got %v", prefer, got)
		}
	}
}

// The status reports a problem if the preferred zone has no member that could be the master.
func TestPreferredZoneMustContainVoter(t *testing.T) {
	members := statusOf("a b c:witness")
	for zone, want := range map[string]bool{"": false, "a": false, "c": true, "x": true} {
		if got := PreferenceProblems(members, zone); (got != nil) != want {
			t.Errorf("%q: got %v", zone, got)
		}
	}
	members[1].Heard = -1
	if PreferenceProblems(members, "x") != nil {
		t.Error("a problem is reported although the zone of a voter is unknown")
	}
}

func TestPreferredMemberBecomesMasterOnlyAfterClusterIsStable(t *testing.T) {
	const period = time.Minute
	steady := []member{{id: 1, rank: 2, series: "8.4"}, {id: 2, rank: 1, fit: true, series: "8.4"}, {id: 3, fit: true, boot: "a", series: "8.4"}, {id: 4}}
	var q quietPeriod
	now := time.Now()
	expect := func(what string, after time.Duration, epoch uint64, members []member, want paxos.NodeID) {
		t.Helper()
		if now = now.Add(after); q.target(epoch, members, period, now) != want {
			t.Fatalf("%s: the target is not %d", what, want)
		}
	}
	changed := func(change func(*member)) []member {
		list := slices.Clone(steady)
		change(&list[2])
		return list
	}
	expect("start", 0, 1, steady, 0)
	expect("too early", period-time.Second, 1, steady, 0)
	expect("quiet", time.Second, 1, steady, 3)
	expect("new epoch", time.Second, 2, steady, 0)
	for name, change := range map[string]func(*member){"restart": func(m *member) { m.boot = "b" }, "lag": func(m *member) { m.fit = false }} {
		expect(name, period, 2, changed(change), 0)
		expect("after "+name, time.Second, 2, steady, 0)
	}
	q.failed()
	expect("failure", 0, 2, steady, 0)
	expect("one period after a failure", period, 2, steady, 0)
	expect("two periods after a failure", period, 2, steady, 3)
	unfit, upgraded := changed(func(m *member) { m.fit = false }), changed(func(m *member) { m.series = "9.7" })
	expect("unfit", 0, 3, unfit, 0)
	expect("second choice", period, 3, unfit, 2)
	expect("upgrade", 0, 3, upgraded, 0)
	expect("long upgrade", time.Hour, 3, upgraded, 0)
}

func TestOnlyHealthyFollowerWithLowLagCanTakeOver(t *testing.T) {
	for i, change := range []func(*peers.Announcement){
		func(*peers.Announcement) {},
		func(a *peers.Announcement) { a.Electable = false },
		func(a *peers.Announcement) { a.Deprioritized = true },
		func(a *peers.Announcement) { a.Near = false },
		func(a *peers.Announcement) { a.Member.State = api.StateVerifying },
		func(a *peers.Announcement) { a.Member.ConcurrentAlter = &api.Operation{} },
	} {
		an := peers.Announcement{Electable: true, Near: true, Member: api.MemberStatus{State: api.StateFollower}}
		change(&an)
		if (capacity.CanTakeOver(an.Capacity(paxos.Member{Role: paxos.Voter}, true), capacity.Optional, false) == nil) != (i == 0) {
			t.Errorf("wrong result for %+v", an)
		}
	}
}

func TestNewPreferenceOverridesManuallyChosenMaster(t *testing.T) {
	s := &journal.Settings{Values: map[string]journal.Setting{string(pinKey): {Value: "2", Instance: 10}, config.ReturnAfterKey: {Instance: 5}}}
	if got := pinned(s); got != 2 {
		t.Errorf("pinned to %d, want 2", got)
	}
	s.Values[config.PreferZoneKey] = (journal.Setting{Instance: 11})
	if pinned(s) != 0 {
		t.Error("the pin has outlasted a new preference")
	}
}
