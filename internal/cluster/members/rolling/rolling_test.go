package rolling

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/paxos"
)

// healthy returns the status of a master and two followers.
func healthy() api.Status {
	return api.Status{Members: []api.MemberStatus{
		{ID: 1, State: api.StateMaster, Master: true, Alive: true},
		{ID: 2, State: api.StateFollower, Alive: true},
		{ID: 3, State: api.StateFollower, Alive: true},
	}}
}

// A rolling restart restarts the master last. It is refused if a member is down, or if the
// followers lag too much.
func TestRollingRestartEndsWithMaster(t *testing.T) {
	st := healthy()
	todo, err := restartOrder(st)
	if err != nil {
		t.Fatal(err)
	}
	if last := todo[len(todo)-1]; len(todo) != len(st.Members) || !st.IsMaster(last) {
		t.Errorf("order %+v", todo)
	}
	for i := range st.Members {
		bad := healthy()
		bad.Members[i].Alive, bad.Members[i].Master = false, false
		if _, err := restartOrder(bad); err == nil {
			t.Errorf("no error although member %d is down", bad.Members[i].ID)
		}
	}
	late := healthy()
	for i := range late.Members {
		if late.Members[i].State == api.StateFollower {
			late.Members[i].LagTransactions = maxLag + 1
		}
	}
	if _, err := restartOrder(late); err == nil {
		t.Error("no error although the followers lag too much")
	}
}

func TestRestartedMemberHasReturnedOnceItKnowsTheCluster(t *testing.T) {
	isolated, masterless := healthy(), healthy()
	isolated.Partition = &api.Partition{}
	masterless.Members[0].Alive = false
	for name, c := range map[string]struct {
		st              api.Status
		hadMaster, want bool
	}{
		"healthy":            {healthy(), true, true},
		"no quorum yet":      {isolated, false, false},
		"master not yet met": {masterless, true, false},
		"no master before":   {masterless, false, true},
	} {
		r := restarter{hadMaster: c.hadMaster}
		if got := r.hasReturned(c.st, c.st.Members[1]); got != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}

// The plan selects the members to restart, or refuses the upgrade before any restart.
func TestUpgradePlanSelectsMembersOrRefusesUpgrade(t *testing.T) {
	st := api.Status{Members: []api.MemberStatus{
		{ID: 1, Name: "a", State: api.StateMaster, Master: true, Alive: true},
		{ID: 2, Name: "b", State: api.StateFollower, Alive: true}, {ID: 3, Name: "w", State: api.StateWitness, Alive: true},
	}}
	two := func(runs1, next1, runs2, next2 string) []api.MemberEngine {
		return []api.MemberEngine{{Member: 1, Running: runs1, Next: next1}, {Member: 2, Running: runs2, Next: next2}, {Member: 3}}
	}
	withLaterSeries := func(next1 string) []api.MemberEngine {
		engines := two("8.4.2", next1, "8.4.2", "8.4.2")
		engines[0].Latest, engines[1].Latest = "9.7.4", "9.7.4"
		return engines
	}
	for _, c := range []struct {
		what    string
		u       Upgrade
		engines []api.MemberEngine
		todo    []paxos.NodeID
		refused string
	}{
		{"nothing new", Upgrade{}, two("9.7.4", "9.7.4", "9.7.4", "9.7.4"), nil, ""},
		{"a patch", Upgrade{}, two("9.7.4", "9.7.5", "9.7.4", "9.7.5"), []paxos.NodeID{1, 2}, ""},
		{"new libraries", Upgrade{}, []api.MemberEngine{{Member: 2, Running: "9.7.4", Next: "9.7.4", NewBuild: true}}, []paxos.NodeID{2}, ""},
		{"the rest of an upgrade", Upgrade{NewSeries: true}, two("8.4.2", "9.7.4", "9.7.4", "9.7.4"), []paxos.NodeID{1}, ""},
		{"a series", Upgrade{}, two("8.4.2", "9.7.4", "8.4.2", "9.7.4"), nil, "new_series"},
		{"a series that is wanted", Upgrade{NewSeries: true}, two("8.4.2", "9.7.4", "8.4.2", "9.7.4"), []paxos.NodeID{1, 2}, ""},
		{"one machine lacks it", Upgrade{NewSeries: true}, two("8.4.2", "8.4.2", "8.4.2", "9.7.4"), nil, "engines_differ"},
		{"one first", Upgrade{NewSeries: true, First: "b"}, two("8.4.2", "8.4.2", "8.4.2", "9.7.4"), []paxos.NodeID{2}, ""},
		{"the master first", Upgrade{NewSeries: true, First: "1"}, two("8.4.2", "9.7.4", "8.4.2", "9.7.4"), nil, "is_master"},
		{"a stranger first", Upgrade{First: "x"}, two("8.4.2", "9.7.4", "8.4.2", "9.7.4"), nil, "unknown_member"},
		{"an older series", Upgrade{NewSeries: true}, two("9.7.4", "9.5.0", "9.7.4", "9.5.0"), nil, "older_engine"},
		{"a skipped LTS series", Upgrade{NewSeries: true}, two("8.4.2", "26.7.0", "8.4.2", "26.7.0"), nil, "unsupported_upgrade"},
		{"a series beside the current one", Upgrade{}, withLaterSeries("8.4.2"), nil, "new_series"},
		{"a patch, and a series beside it", Upgrade{}, withLaterSeries("8.4.3"), []paxos.NodeID{1}, ""},
		{"a wanted series beside the current one", Upgrade{NewSeries: true}, withLaterSeries("8.4.2"), []paxos.NodeID{1, 2}, ""},
		{"a member that does not say", Upgrade{}, []api.MemberEngine{{Member: 1, Problem: "unknown method"}}, nil, "engine_unknown"},
	} {
		todo, err := c.u.plan(st, c.engines)
		var ids []paxos.NodeID
		for _, e := range todo {
			ids = append(ids, e.Member)
		}
		var refused *api.Error
		errors.As(err, &refused)
		if !slices.Equal(ids, c.todo) || (refused == nil) != (c.refused == "") || (refused != nil && refused.Name != c.refused) {
			t.Errorf("%s: restarts %v, %v", c.what, ids, err)
		}
	}
}

func TestPlainRestartRefusesNewMySQLSeries(t *testing.T) {
	for next, refused := range map[string]bool{"9.6.0": false, "9.6.1": false, "9.7.4": true, "": false} {
		if err := refuseNewSeries([]api.MemberEngine{{Member: 1}, {Member: 2, Running: "9.6.0", Next: next}}); (err != nil) != refused {
			t.Errorf("with %q installed: %v", next, err)
		}
	}
}

func TestUpgradeReportsRunningVersionsIfAllAreUpToDate(t *testing.T) {
	engines := []api.MemberEngine{{Member: 1}, {Member: 2, Running: "8.4.2", Next: "8.4.2"}, {Member: 3, Running: "8.4.3", Next: "8.4.3"}}
	for first, want := range map[string]string{"": "all members already run MySQL 8.4.2 or 8.4.3,", "3": "3 already runs MySQL 8.4.3,"} {
		if got := (&Upgrade{First: first}).upToDate(healthy(), engines); !strings.HasPrefix(got, want) {
			t.Errorf("--first %q: %s", first, got)
		}
	}
}

func TestRestartStopsAtMemberWithoutKeyring(t *testing.T) {
	m := api.MemberStatus{Problems: []api.Problem{{Name: "disk_low"}}}
	for _, failure := range []func(api.MemberStatus) error{missingKeyring, upgradeFailure} {
		if err := failure(m); err != nil {
			t.Errorf("stopped for another problem: %v", err)
		}
		without := api.MemberStatus{Problems: append(m.Problems, api.Problem{Name: problem.KeyringMissing})}
		if failure(without) == nil {
			t.Error("the restart continues")
		}
	}
}

func TestHolderOfVirtualIPIsLastFollower(t *testing.T) {
	for _, holder := range []paxos.NodeID{2, 3} {
		st := healthy()
		st.VirtualIP = &api.VirtualIP{Holder: holder}
		if todo, err := restartOrder(st); err != nil || todo[1].ID != holder {
			t.Errorf("holder %d: %+v, %v", holder, todo, err)
		}
	}
}

func TestLagDelaysEndOfMaintenanceOnlyAfterDrain(t *testing.T) {
	for service, want := range map[api.Service]bool{api.ServiceWithdrawn: true, api.ServiceDraining: true, api.ServiceDrained: false} {
		m := api.MemberStatus{Alive: true, State: api.StateFollower, LagTransactions: maxLag + 1, Service: service, Maintenance: &api.Maintenance{}}
		if got := new(restarter).mayEndMaintenance(healthy(), m); got != want {
			t.Errorf("%s: got %v", service, got)
		}
	}
}

func TestQuorumIsCheckedForAllRestartsBeforeTheFirst(t *testing.T) {
	for name, c := range map[string]struct {
		change  func(*api.MemberStatus)
		refused bool
	}{
		"a witness":      {func(m *api.MemberStatus) { m.Role = "witness" }, false},
		"left draining":  {func(m *api.MemberStatus) { m.Service = api.ServiceDraining }, false},
		"in maintenance": {func(m *api.MemberStatus) { m.Maintenance = &api.Maintenance{} }, true},
		"a learner":      {func(m *api.MemberStatus) { m.Role = "learner" }, true},
	} {
		st := healthy()
		for i := range st.Members {
			st.Members[i].Role = "voter"
		}
		c.change(&st.Members[2])
		todo, err := restartOrder(st)
		if err != nil {
			t.Fatal(err)
		}
		if err := checkCapacity(st, todo, false); (err != nil) != c.refused {
			t.Errorf("the third member is %s: %v", name, err)
		}
	}
}

func TestRefusalNamesTheMemberInMaintenance(t *testing.T) {
	st := healthy()
	for i := range st.Members {
		st.Members[i].Role = "voter"
	}
	st.Members[1].Maintenance = &api.Maintenance{}
	refusal, ok := errors.AsType[*api.Error](checkCapacity(st, st.Members[2:], false))
	if !ok || !strings.Contains(refusal.Hint, "in maintenance: member 2;") || strings.Contains(refusal.Hint, "two voters") {
		t.Errorf("got %+v", refusal)
	}
}

func TestInterruptedWaitDoesNotBlameTheMember(t *testing.T) {
	m := healthy().Members[1]
	ctx, interrupt := context.WithCancel(t.Context())
	if err := notBack(ctx, m); !strings.Contains(err.Error(), "has not returned to service") {
		t.Errorf("after a timeout: %v", err)
	}
	interrupt()
	if err := notBack(ctx, m); !strings.Contains(err.Error(), "interrupted") {
		t.Errorf("after an interruption: %v", err)
	}
}
