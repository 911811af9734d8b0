package encryption

import (
	"context"
	"fmt"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/display"
	"github.com/phxsql/phxsql/paxos"
)

// space asks the members that store tables for their free space. Each of them copies a table when the master does.
func (s *Service) space(ctx context.Context) []api.MemberSpace {
	list := []api.MemberSpace{}
	s.o.Peers.Poll(ctx, s.members())
	for _, m := range s.members() {
		a, alive := s.o.Peers.Alive(m.ID)
		free := a.Member.DiskFree
		if m.ID == s.o.Self {
			free, alive = s.o.DiskFree(), true
		}
		if m.Role == paxos.Witness {
			continue
		}
		member := api.MemberSpace{ID: m.ID, Name: m.Name}
		if alive && free > 0 {
			member.Available = new(max(0, free-s.o.MinFree))
		}
		list = append(list, member)
	}
	return list
}

// lackOfSpace says which member cannot hold the copy of a table, or returns "". The margin is for the logs.
func lackOfSpace(members []api.MemberSpace, size int64) string {
	needed := size + size/10
	for _, m := range members {
		if m.Available != nil && *m.Available < needed {
			return fmt.Sprintf("the copy needs about %s of disk space, but %s has only %s more than health.min_free",
				display.Size(needed), m.Name, display.Size(*m.Available))
		}
	}
	return ""
}
