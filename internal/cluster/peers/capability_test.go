package peers

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/consensus/host"
	"github.com/phxsql/phxsql/paxos"
)

type memberList []paxos.Member

func (l memberList) Leader() host.View { return host.View{Members: paxos.Members{List: l}} }

// sharedLog holds the records, which outlive the nodes' processes.
type sharedLog map[paxos.NodeID]FeatureRecord

func (l sharedLog) recorded(id paxos.NodeID) FeatureRecord { return l[id] }

// start returns a process of the first member that has heard from nobody.
func (l sharedLog) start(members ...paxos.Member) *Peers {
	return New(Options{
		Self: members[0].ID, Transport: silent{}, Group: memberList(members), Recorded: l.recorded,
		Known: func() []paxos.Member { return members },
	})
}

// record lets a leader record the features, and reports whether that has changed the log.
func (l sharedLog) record(leader *Peers) (written bool) {
	for _, id := range leader.Nodes() {
		if r, changed := leader.CurrentRecord(id); changed {
			l[id], written = r, true
		}
	}
	return written
}

func voter(id paxos.NodeID) paxos.Member { return paxos.Member{ID: id, Role: paxos.Voter} }

var (
	fewer = []Feature{Pauses}
	more  = []Feature{Pauses, Rules}
)

func TestMemberIsJudgedByWhatItAnnouncedLast(t *testing.T) {
	for name, c := range map[string]struct {
		member          paxos.Member
		recorded, heard []Feature // of node 2
		age             time.Duration
		lenient, strict bool // whether the feature is available
	}{
		"up and new":            {voter(2), nil, more, 0, true, true},
		"up and old":            {voter(2), nil, fewer, 0, false, false},
		"down and new":          {voter(2), nil, more, time.Hour, true, true},
		"down and old":          {voter(2), nil, fewer, time.Hour, false, false},
		"only recorded, as new": {voter(2), more, nil, 0, true, true},
		"only recorded, as old": {voter(2), fewer, nil, 0, false, false},
		"just upgraded":         {voter(2), fewer, more, 0, true, true},
		"just downgraded":       {voter(2), more, fewer, 0, false, false},
		"downgraded unheard":    {voter(2), fewer, more, time.Hour, false, false},
		"downgraded unrecorded": {voter(2), more, fewer, time.Hour, false, false},
		"unknown":               {voter(2), nil, nil, 0, true, false},
		"replaces an old one":   {voter(4), fewer, fewer, 0, true, false},
		"replaces a new one":    {voter(4), more, more, 0, true, false},
		"joining and unknown":   {paxos.Member{ID: 2}, nil, nil, 0, true, true},
		"joining and old":       {paxos.Member{ID: 2}, nil, fewer, 0, false, false},
		"old witness":           {paxos.Member{ID: 2, Role: paxos.Witness}, fewer, nil, 0, true, true},
	} {
		log := sharedLog{}
		leader := log.start(voter(1), voter(2))
		if c.recorded != nil {
			leader.Put(2, Announcement{Features: c.recorded}, time.Now())
		}
		log.record(leader)
		p := log.start(voter(3), voter(1), c.member) // node 3 never hears from the former leader
		if c.heard != nil {
			p.Put(2, Announcement{Features: c.heard}, time.Now().Add(time.Minute-c.age))
		}
		for strict, want := range map[bool]bool{false: c.lenient, true: c.strict} {
			err := p.Require(Capability{Name: "rules", Feature: Rules, DataOnly: true, Strict: strict})
			if e, refused := errors.AsType[*api.Error](err); refused == want || (refused && e.Name != "old_release") {
				t.Errorf("%s, strict %v: got %v, want success: %v", name, strict, err, want)
			}
		}
	}
}

func TestDowngradeIsReportedUntilTheMemberIsUpgraded(t *testing.T) {
	log := sharedLog{}
	for i, step := range []struct {
		release []Feature
		want    int
	}{{fewer, 0}, {more, 0}, {fewer, 1}, {[]Feature{Links}, 1}, {slices.Concat(more, []Feature{Links}), 0}} {
		leader := log.start(voter(1), voter(2))
		leader.Put(2, Announcement{Features: step.release}, time.Now().Add(time.Hour))
		for _, isNew := range []bool{true, false} {
			if got := leader.Downgrades([]api.MemberStatus{{ID: 1, Alive: true}, {ID: 2, Alive: true}}); len(got) != step.want {
				t.Errorf("step %d: got %v, want %d problems", i, got, step.want)
			}
			if changed := log.record(leader); changed != isNew {
				t.Errorf("step %d: the log has changed: %v, want %v", i, changed, isNew)
			}
		}
		if log.record(log.start(voter(1), voter(2))) {
			t.Errorf("step %d: a restarted leader has changed the record of a member that is down", i)
		}
	}
}
