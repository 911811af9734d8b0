package drill

import (
	"context"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
)

// Timings of the node state monitor.
const (
	watchInterval = 200 * time.Millisecond
	watchTimeout  = 600 * time.Millisecond // a node that does not respond in this time is recorded as silent
)

// stateSilent is the state of a node that does not respond.
const stateSilent = api.State("silent")

// Change is a node's change of state.
type Change struct {
	At    int64     `json:"at"` // nanoseconds since the drill began
	Node  int       `json:"node"`
	State api.State `json:"state"`
}

// watch polls the state of each node and records the transitions.
type watch struct {
	*clientGroup
	mu      sync.Mutex
	changes []Change
	splits  map[string]api.SplitReads // the latest counts of each agent process, by MemberStatus.Boot
}

// startWatch starts polling the cluster's current nodes.
func startWatch(ctx context.Context, c *Cluster, now func() int64) *watch {
	w := &watch{clientGroup: newClientGroup(ctx), splits: map[string]api.SplitReads{}}
	for _, n := range c.Nodes {
		client, id := n.client, n.ID
		w.wg.Go(func() {
			last := api.State("")
			for w.ctx.Err() == nil {
				state := w.queryState(client, id)
				if state != last && w.ctx.Err() == nil {
					w.note(Change{now(), id, state})
					last = state
				}
				wait(w.ctx, watchInterval)
			}
		})
	}
	return w
}

// queryState returns a node's state, and records the counts of its splitting port.
func (w *watch) queryState(client *api.Client, id int) api.State {
	ctx, cancel := context.WithTimeout(w.ctx, watchTimeout)
	defer cancel()
	st, err := client.Status(ctx)
	if err != nil {
		return stateSilent
	}
	for _, m := range st.Members {
		if int(m.ID) == id {
			w.noteSplit(m)
			return m.State
		}
	}
	return stateSilent
}

func (w *watch) note(c Change) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.changes = append(w.changes, c)
}

func (w *watch) noteSplit(m api.MemberStatus) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if m.Split != nil {
		w.splits[m.Boot] = *m.Split
	}
}

// splitReads returns the number of reads on all splitting ports, and the part that followers have served.
func (w *watch) splitReads() (all, onFollowers uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, s := range w.splits {
		all, onFollowers = all+s.Reads, onFollowers+s.FollowerReads
	}
	return all, onFollowers
}

// Changes returns the recorded transitions.
func (w *watch) Changes() []Change {
	w.mu.Lock()
	defer w.mu.Unlock()
	return append([]Change(nil), w.changes...)
}
