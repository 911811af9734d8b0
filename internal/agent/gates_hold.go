package agent

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/proxy"
)

// clientHold keeps the clients of the read-write port away from the local server, independently of
// the control loop. While it is active, whatever would admit them is postponed.
type clientHold struct {
	mu     sync.Mutex
	active bool
	// draining is set while the control loop wants the clients drained.
	draining bool
	// routeLocal is set if the control loop has routed the clients to the local server meanwhile.
	routeLocal bool
}

// hold drains the read-write port for at most the given time, and returns the number of sessions
// that remain. The other clients wait until release is called.
func (g *gates) hold(ctx context.Context, limit time.Duration) (left int, release func(), err error) {
	h := &g.held
	h.mu.Lock()
	busy := h.active || h.draining
	h.active = h.active || !busy
	h.mu.Unlock()
	if busy {
		return 0, nil, errors.New("a switchover or another undo is in progress")
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	left, err = g.proxy.Drain(ctx)
	if err != nil && left == 0 { // another drain has begun
		g.release()
		return 0, nil, err
	}
	return left, g.release, nil
}

func (g *gates) release() {
	h := &g.held
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.routeLocal {
		g.proxy.SetRoute(proxy.Local())
	}
	if !h.draining {
		g.proxy.Resume()
	}
	h.active = false
	h.routeLocal = false
}

// setDraining records whether the control loop wants the clients drained. If it does not, the
// clients are admitted again, unless they are held.
func (g *gates) setDraining(on bool) {
	h := &g.held
	h.mu.Lock()
	defer h.mu.Unlock()
	h.draining = on
	if !on && !h.active {
		g.proxy.Resume()
	}
}

// setRoute sets the route of the read-write port. A route to the local server would end the drain,
// so it is postponed while the clients are held.
func (g *gates) setRoute(r proxy.Route) {
	h := &g.held
	h.mu.Lock()
	defer h.mu.Unlock()
	h.routeLocal = h.active && r.Kind == proxy.RouteLocal
	if !h.routeLocal {
		g.proxy.SetRoute(r)
	}
}
