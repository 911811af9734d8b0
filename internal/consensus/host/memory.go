package host

import (
	"sync"
	"sync/atomic"

	"github.com/phxsql/phxsql/paxos"
)

// defaultKeep is the default for Options.KeepBytes.
const defaultKeep = 16 << 20

// memory is the memory budget that all groups of a host share for their caches of chosen entries.
// While the total is below the limit, a cache can grow freely, so a single busy group may use the
// whole budget. Above the limit, each group may keep only an equal share. A group that holds more
// shrinks its cache in its next turn of the event loop.
type memory struct {
	limit  int64
	used   atomic.Int64
	groups atomic.Int64
}

// share records that a group's cache has changed size; the arguments are the old and the new size
// in bytes. It returns how many bytes the group may keep: all of them if the total is within the
// limit, and otherwise at most an equal share.
func (m *memory) share(had, has int64) int64 {
	if m.used.Add(has-had) <= m.limit {
		return has
	}
	return min(has, m.limit/max(m.groups.Load(), 1))
}

// updateCache updates the group's cache of chosen log entries. All groups of a host share one
// memory budget. If the budget is exceeded, updateCache first shrinks this group's cache to an
// equal share. It then makes the newly chosen entries available to Group.Read. Only the event loop
// may call it.
func (g *Group) updateCache(chosen []paxos.Entry) {
	core, m := g.rep.Core(), &g.host.memory
	has := core.Kept()
	share := m.share(g.kept, has)
	if share < has {
		core.Shed(share)
		m.used.Add(core.Kept() - has)
	}
	g.kept = core.Kept()
	g.recent.slide(chosen, core.KeptFrom())
}

// recent makes the Paxos core's cache of chosen entries readable from other goroutines. The entries
// are contiguous, and their data is shared with the core.
type recent struct {
	mu   sync.RWMutex
	ents []paxos.Entry
}

// slide appends newly chosen entries to the cache, and drops the entries before the given instance.
func (r *recent) slide(chosen []paxos.Entry, from paxos.Instance) {
	if len(chosen) == 0 && (len(r.ents) == 0 || r.ents[0].Instance >= from) { // safe without the lock: there is no other writer
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.ents = append(r.ents, chosen...)
	n := 0
	for n < len(r.ents) && r.ents[n].Instance < from {
		n++
	}
	clear(r.ents[:n])
	r.ents = r.ents[n:]
}

func (r *recent) reset() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.ents = nil
}

func (r *recent) get(i paxos.Instance) (paxos.Entry, bool) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	if len(r.ents) == 0 || i < r.ents[0].Instance || i > r.ents[len(r.ents)-1].Instance {
		return paxos.Entry{}, false
	}
	return r.ents[i-r.ents[0].Instance], true
}
