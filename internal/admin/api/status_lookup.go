package api

import (
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/paxos"
)

// DisplayName returns the member's name, or "node N" if it has none.
func (m *MemberStatus) DisplayName() string {
	if m.Name != "" {
		return m.Name
	}
	return fmt.Sprintf("node %d", m.ID)
}

// NameOf returns the display name of the member with the given ID. It also works for an ID that is
// not in the status.
func (s *Status) NameOf(id paxos.NodeID) string {
	member := MemberStatus{ID: id}
	for _, m := range s.Members {
		if m.ID == id {
			member = m
		}
	}
	return member.DisplayName()
}

// IsMaster reports whether m is known to accept writes. The field m.Master alone is not reliable:
// just after a failover, the status can still show the failed member as the master. IsMaster
// therefore returns false if another live member has a later epoch.
func (s *Status) IsMaster(m MemberStatus) bool {
	return m.Master && m.Alive && !slices.ContainsFunc(s.Members, func(o MemberStatus) bool { return o.Epoch > m.Epoch && o.Alive })
}

// CurrentMaster returns the member that accepts writes according to IsMaster, if there is one.
func (s *Status) CurrentMaster() (MemberStatus, bool) {
	i := slices.IndexFunc(s.Members, s.IsMaster)
	if i < 0 {
		return MemberStatus{}, false
	}
	return s.Members[i], true
}

// FindMember returns the member that has the given ID, name or host name. If there is none, the
// default name "nodeN" means the ID N.
func FindMember(members []MemberStatus, who string) (MemberStatus, error) {
	var found, onHost, byDefault []MemberStatus
	for _, m := range members {
		if fmt.Sprint(m.ID) == who {
			return m, nil
		}
		if m.Name != "" && m.Name == who {
			found = append(found, m)
		}
		if host, _, _ := net.SplitHostPort(m.PeerAddr); host != "" && strings.EqualFold(host, who) {
			onHost = append(onHost, m)
		}
		if fmt.Sprint("node", m.ID) == who {
			byDefault = append(byDefault, m)
		}
	}
	if found == nil {
		found = onHost
	}
	if found == nil {
		found = byDefault
	}
	switch len(found) {
	case 1:
		return found[0], nil
	case 0:
		return MemberStatus{}, NotFound("unknown_member", fmt.Sprintf("no member has the name or ID %q", who), "'phxsql status' lists the members")
	}
	return MemberStatus{}, BadRequest("ambiguous_member", fmt.Sprintf("several members have the name %q", who), "specify the member by its ID")
}

// Healthy reports whether the cluster and its members have no problems, and no member is changing
// its state.
func (s *Status) Healthy() bool {
	return len(s.Problems) == 0 && !slices.ContainsFunc(s.Members, func(m MemberStatus) bool { return len(m.Problems) > 0 || !m.State.Steady() })
}
