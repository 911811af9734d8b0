package api

import (
	"fmt"
	"slices"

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
