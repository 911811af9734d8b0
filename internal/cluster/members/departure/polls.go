package departure

import (
	"sync"
	"time"
)

// pollWindow holds two checks of a load balancer that checks every 30 seconds.
const pollWindow = 65 * time.Second

// polls remembers when the node last told anyone that it is ready.
type polls struct {
	mu             sync.Mutex
	last, previous time.Time
}

// ReportedReady records that a readiness check has succeeded.
func (n *Node) ReportedReady() {
	p := &n.polls
	p.mu.Lock()
	defer p.mu.Unlock()
	p.previous, p.last = p.last, time.Now()
}

// regular reports whether a load balancer seems to watch the node. A script that waits for the node stops at its
// first success.
func (p *polls) regular() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return time.Since(p.previous) < pollWindow
}
