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
}

// startWatch starts polling the cluster's current nodes.
func startWatch(ctx context.Context, c *Cluster, now func() int64) *watch {
	w := &watch{clientGroup: newClientGroup(ctx)}
	for _, n := range c.Nodes {
		client, id := n.client, n.ID
		w.wg.Go(func() {
			last := api.State("")
			for w.ctx.Err() == nil {
				state := queryState(w.ctx, client, id)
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

func queryState(ctx context.Context, client *api.Client, id int) api.State {
	ctx, cancel := context.WithTimeout(ctx, watchTimeout)
	defer cancel()
	st, err := client.Status(ctx)
	if err != nil {
		return stateSilent
	}
	for _, m := range st.Members {
		if int(m.ID) == id {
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

// Changes returns the recorded transitions.
func (w *watch) Changes() []Change {
	w.mu.Lock()
	defer w.mu.Unlock()
	return append([]Change(nil), w.changes...)
}
