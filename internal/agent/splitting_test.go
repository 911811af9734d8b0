package agent

import (
	"slices"
	"testing"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/paxos"
)

func TestReadsAreSplitOnlyToFollowersCompatibleWithMaster(t *testing.T) {
	master := func(zone string) peers.Announcement {
		return peers.Announcement{SystemTimeZone: zone, Member: api.MemberStatus{State: api.StateMaster}}
	}
	follower := func(zone string) peers.Announcement {
		a := master(zone)
		a.Member.State = api.StateFollower
		return a
	}
	hung := follower("UTC")
	hung.Unresponsive = true
	for name, c := range map[string]struct {
		members []peers.Announcement // with the IDs 1, 2, and so on
		want    []uint64
	}{
		"same zone":              {[]peers.Announcement{follower("UTC"), master("UTC"), follower("UTC")}, []uint64{1, 3}},
		"one follower restarted": {[]peers.Announcement{follower("Asia/Shanghai"), master("UTC"), follower("UTC")}, []uint64{3}},
		"unresponsive server":    {[]peers.Announcement{hung, master("UTC"), follower("UTC")}, []uint64{3}},
		"no master":              {[]peers.Announcement{follower("UTC"), follower("UTC")}, nil},
		"two masters":            {[]peers.Announcement{master("UTC"), master("Asia/Shanghai"), follower("UTC")}, nil},
	} {
		var servers []peers.ReadServer
		for i := range c.members {
			servers = append(servers, peers.ReadServer{ID: paxos.NodeID(i + 1), Announcement: &c.members[i]})
		}
		var got []uint64
		_, followers := splitReaders(servers)
		for _, f := range followers {
			got = append(got, f.ID)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: followers %v, want %v", name, got, c.want)
		}
	}
}
