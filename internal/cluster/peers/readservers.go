package peers

import (
	"cmp"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/paxos"
)

const (
	// readServerSilence is how long a member may send no announcement before it is no longer used
	// for reads; see ReadServer.
	readServerSilence = 2 * announceEvery
	// readServersCacheTime is how long ReadServers reuses its result.
	readServersCacheTime = 50 * time.Millisecond
)

// ReadServer is a member that can serve reads, according to its last announcement. The announcement
// may be outdated, so it only guides routing. For each read, the member itself must check that its
// data is fresh enough.
type ReadServer struct {
	ID   paxos.NodeID
	Self bool // the member is this node
	// RWAddr and ROAddr are the advertised addresses of the member's client ports; see Peers.ClientAddrs.
	RWAddr, ROAddr string
	// Announcement holds the member's release, capabilities, lag and load, and whether it is the master.
	Announcement *Announcement
}

// readServerList is a cached result of ReadServers.
type readServerList struct {
	servers []ReadServer
	at      time.Time
}

// ReadServers returns the voters and learners that can serve reads now, ordered by ID. The result
// includes this node and the master if they qualify, and is empty if this node is not a member. The
// method is cheap enough to be called for each statement. The caller must not modify the result.
func (p *Peers) ReadServers() []ReadServer {
	now := time.Now()
	if l := p.readServers.Load(); l != nil && now.Sub(l.at) < readServersCacheTime {
		return l.servers
	}
	l := &readServerList{servers: p.findReadServers(now), at: now}
	p.readServers.Store(l)
	return l.servers
}

func (p *Peers) findReadServers(now time.Time) (servers []ReadServer) {
	members := p.o.Group.Leader().Members
	if _, ok := members.Find(p.o.Self); !ok {
		return nil
	}
	for _, m := range members.List {
		s := ReadServer{ID: m.ID, Self: m.ID == p.o.Self}
		if s.Self {
			s.Announcement = p.own.Load()
		} else if a, age, ok := p.Get(m.ID, now); ok && age < readServerSilence && p.Reaches(m.ID) {
			s.Announcement = &a
		}
		if a := s.Announcement; a != nil && m.Role != paxos.Witness && a.servesReads() {
			s.RWAddr, s.ROAddr = a.Member.RWAddr, a.Member.ROAddr
			servers = append(servers, s)
		}
	}
	slices.SortFunc(servers, func(a, b ReadServer) int { return cmp.Compare(a.ID, b.ID) })
	return servers
}

// servesReads reports whether the sender can serve reads. The sender must be the master, or a
// healthy follower that knows a leader and whose lag is at most NearLag. A member announces the
// state "follower" only if its replication is running, and its data is verified and not known to
// differ.
func (a *Announcement) servesReads() bool {
	m := &a.Member
	switch {
	case a.ReadsClosed:
		return false
	case m.State == api.StateMaster:
		return true
	}
	return m.State == api.StateFollower && m.Lease.Holder != 0 && m.Rebuild == nil && !a.Deprioritized && a.Near && time.Duration(m.LagSeconds) <= NearLag
}
