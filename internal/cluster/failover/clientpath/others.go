package clientpath

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/proxy"
	"github.com/phxsql/phxsql/paxos"
)

// reachTimeout limits a connection to another member's port. It allows for one lost packet, and ends
// before the next but one test is due.
const reachTimeout = 1800 * time.Millisecond

// target is a client port of another member. It is guarded by Monitor.mu.
type target struct {
	streak
	// expected is set if the port should be reachable from this node. Members need only the read-write
	// ports of those that can become the master, so any other port must first have been reached once.
	expected bool
	testing  bool
}

// reachOthers starts a test of each client port of the other members, unless its last test still runs.
func (m *Monitor) reachOthers(ctx context.Context, running *sync.WaitGroup) {
	others := m.others()
	m.mu.Lock()
	defer m.mu.Unlock()
	current := map[api.UnreachablePort]bool{}
	for _, member := range others {
		for _, port := range member.Clients.Ports {
			key := api.UnreachablePort{Member: member.ID, Boot: member.Boot, Port: port.Port}
			current[key] = true
			t := m.targets[key]
			if t == nil {
				t = &target{expected: port.Port == PortRW && api.RoleOf(member.Role) == paxos.Voter}
				m.targets[key] = t
			}
			if !t.testing {
				t.testing = true
				running.Go(func() { m.reach(ctx, t, port.Address) })
			}
		}
	}
	maps.DeleteFunc(m.targets, func(key api.UnreachablePort, _ *target) bool { return !current[key] })
}

func (m *Monitor) reach(ctx context.Context, t *target, addr string) {
	ctx, cancel := context.WithTimeout(ctx, reachTimeout)
	defer cancel()
	began := time.Now()
	f := m.o.Proxy.Reach(ctx, proxy.Remote(addr))
	m.mu.Lock()
	was := t.confirmed
	t.testing = false
	t.expected = t.expected || f == nil
	if !t.expected || (f != nil && f.Cause != proxy.CauseUnreachable) {
		f = nil // other causes lie with this node
	}
	t.streak = t.after(f, began, time.Now())
	changed := t.confirmed != was
	m.mu.Unlock()
	if changed {
		m.o.Changed()
	}
}

// unreachable lists the ports of the given members whose tests keep failing. The caller holds mu.
func (m *Monitor) unreachable(members []api.MemberStatus) (list []unreachable) {
	for _, member := range members {
		for _, port := range member.Clients.Ports {
			key := api.UnreachablePort{Member: member.ID, Boot: member.Boot, Port: port.Port}
			if t := m.targets[key]; t != nil && t.confirmed {
				list = append(list, unreachable{key, member.DisplayName(), t.fault.Reason})
			}
		}
	}
	return list
}
