package flowcontrol

import (
	"context"
	"sync"
)

// valve is where the master's new transactions can be kept from the log for a moment.
type valve struct {
	mu     sync.Mutex
	closed chan struct{} // closed when it opens again; nil: it is open
	inside int
	empty  chan struct{} // closed when nobody is inside; nil while nobody waits
}

// enter waits until the valve is open, and counts who is inside.
func (v *valve) enter() {
	v.mu.Lock()
	for v.closed != nil {
		wait := v.closed
		v.mu.Unlock()
		<-wait
		v.mu.Lock()
	}
	v.inside++
	v.mu.Unlock()
}

func (v *valve) leave() {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.inside--; v.inside == 0 && v.empty != nil {
		close(v.empty)
		v.empty = nil
	}
}

// shut keeps everybody out until open is called, and returns when nobody is inside.
// One at a time may shut it.
func (v *valve) shut(ctx context.Context) error {
	v.mu.Lock()
	v.closed = make(chan struct{})
	if v.inside == 0 {
		v.mu.Unlock()
		return nil
	}
	empty := make(chan struct{})
	v.empty = empty
	v.mu.Unlock()
	select {
	case <-empty:
		return nil
	case <-ctx.Done():
		v.open()
		return ctx.Err()
	}
}

func (v *valve) open() {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.closed != nil {
		close(v.closed)
		v.closed = nil
	}
	v.empty = nil
}
