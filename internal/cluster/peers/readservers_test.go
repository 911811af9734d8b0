package peers

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/consensus/host"
	"github.com/phxsql/phxsql/internal/consensus/transport"
	"github.com/phxsql/phxsql/paxos"
)

// fixedMembers is a Group with a constant list of members.
type fixedMembers []paxos.Member

func (f fixedMembers) Leader() host.View { return host.View{Members: paxos.Members{List: f}} }

func TestOnlyHealthyMembersAreListedAsReadServers(t *testing.T) {
	// A scene is what node 1 knows about itself and about member 2.
	type scene struct {
		Announcement
		members fixedMembers
		link    transport.PeerStatus
		silence time.Duration
	}
	both, self := []string{"db1:3307", "db2:3307"}, []string{"db1:3307"}
	for name, c := range map[string]struct {
		change func(*scene)
		want   []string
	}{
		"follower":         {func(*scene) {}, both},
		"learner":          {func(s *scene) { s.members[1].Role = paxos.Learner }, both},
		"master":           {func(s *scene) { s.Member.State, s.Near = api.StateMaster, false }, both},
		"unresolved name":  {func(s *scene) { s.link.Indirect = true }, []string{"db1:3307", "db2:3307"}},
		"witness":          {func(s *scene) { s.members[1].Role = paxos.Witness }, self},
		"removed":          {func(s *scene) { s.members = s.members[:1] }, self},
		"silent":           {func(s *scene) { s.silence = readServerSilence }, self},
		"disconnected":     {func(s *scene) { s.link.Connected = false }, self},
		"without a leader": {func(s *scene) { s.Member.Lease.Holder = 0 }, self},
		"lagging":          {func(s *scene) { s.Near = false }, self},
		"reports a lag":    {func(s *scene) { s.Member.LagSeconds = api.Seconds(time.Minute) }, self},
		"diverged":         {func(s *scene) { s.Member.State = api.StateFaulty }, self},
		"being repaired":   {func(s *scene) { s.Member.State = api.StateVerifying }, self},
		"being rebuilt":    {func(s *scene) { s.Member.Rebuild = &api.RebuildProgress{} }, self},
		"unhealthy":        {func(s *scene) { s.Deprioritized = true }, self},
		"stopping":         {func(s *scene) { s.ReadsClosed = true }, self},
		"not a member":     {func(s *scene) { s.members = s.members[1:] }, nil},
	} {
		synctest.Test(t, func(t *testing.T) {
			follower := func(addr string) Announcement {
				return Announcement{Near: true, Member: api.MemberStatus{State: api.StateFollower, ROAddr: addr, Lease: api.Lease{Holder: 3}}}
			}
			s := scene{
				Announcement: follower("db2:3307"), members: fixedMembers{{ID: 1, Role: paxos.Voter}, {ID: 2, Role: paxos.Voter}},
				link: transport.PeerStatus{ID: 2, Addr: "db2:3308", Connected: true, IP: "192.0.2.2"},
			}
			c.change(&s)
			p := &Peers{Table: NewTable(), o: Options{Self: 1, Transport: oneLink{status: s.link}, Group: s.members}}
			p.own.Store(new(follower("db1:3307")))
			p.Put(2, s.Announcement, time.Now())
			p.ReadServers() // the cached result must expire
			<-time.After(max(s.silence, readServersCacheTime))
			var got []string
			for _, server := range p.ReadServers() {
				got = append(got, server.ROAddr)
			}
			if !slices.Equal(got, c.want) {
				t.Errorf("%s: got %v, want %v", name, got, c.want)
			}
		})
	}
}
