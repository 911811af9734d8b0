package host

import "sync"

// Notice tells any number of waiters that something has changed. The zero value is ready
// for use. Send costs one lock when nobody waits.
type Notice struct {
	mu sync.Mutex
	ch chan struct{} // nil when nobody waits
}

// Wait returns a channel that the next Send closes. Look at what may have changed after
// this call, or a change between the two is missed.
func (n *Notice) Wait() <-chan struct{} {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.ch == nil {
		n.ch = make(chan struct{})
	}
	return n.ch
}

// Send wakes everybody who waits.
func (n *Notice) Send() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.ch != nil {
		close(n.ch)
		n.ch = nil
	}
}
