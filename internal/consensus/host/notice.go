package host

import "sync"

// Notice notifies any number of waiters of a change. The zero value is ready for use. Without
// waiters, Send costs one lock operation.
type Notice struct {
	mu sync.Mutex
	ch chan struct{} // nil if there are no waiters
}

// Wait returns a channel that the next Send closes. Check the condition after calling Wait;
// otherwise a change between the check and the call is missed.
func (n *Notice) Wait() <-chan struct{} {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.ch == nil {
		n.ch = make(chan struct{})
	}
	return n.ch
}

// Send wakes all waiters.
func (n *Notice) Send() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.ch != nil {
		close(n.ch)
		n.ch = nil
	}
}
