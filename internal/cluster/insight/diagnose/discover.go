package diagnose

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/paxos"
)

// maxAddresses limits how many addresses are queried.
const maxAddresses = 64

// source is an admin address, and what it has answered to a request for the status.
type source struct {
	addr   string
	status api.Status
	err    error
}

// discover requests the status at the client's addresses, and then at the addresses of the members that
// the responses name, until it learns of no more.
func discover(ctx context.Context, c *api.Client) (sources []source) {
	for next := api.Addresses(c); len(next) > 0; next = unvisited(sources) {
		wave := make([]source, min(len(next), maxAddresses-len(sources)))
		if len(wave) == 0 {
			break
		}
		var wg sync.WaitGroup
		for i := range wave {
			s := &wave[i]
			s.addr = next[i]
			wg.Go(func() { s.status, s.err = c.At(s.addr).Status(ctx) })
		}
		wg.Wait()
		sources = append(sources, wave...)
	}
	return sources
}

// unvisited returns the addresses, not yet queried, of the members that have not responded.
func unvisited(sources []source) (addrs []string) {
	for _, m := range listedMembers(sources) {
		visited := func(s source) bool { return s.addr == m.AdminAddr || (s.err == nil && s.status.Self == m.ID) }
		if m.AdminAddr != "" && !slices.ContainsFunc(sources, visited) {
			addrs = append(addrs, m.AdminAddr)
		}
	}
	return addrs
}

// listedMembers returns the members that any status lists, by ID. It prefers an entry with an address.
func listedMembers(sources []source) []api.MemberStatus {
	members := map[paxos.NodeID]api.MemberStatus{}
	for _, s := range sources {
		for _, m := range s.status.Members {
			if members[m.ID].AdminAddr == "" || m.ID == s.status.Self {
				members[m.ID] = m
			}
		}
	}
	return slices.SortedFunc(maps.Values(members), func(a, b api.MemberStatus) int { return cmp.Compare(a.ID, b.ID) })
}
